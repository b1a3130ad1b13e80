package push

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func acceptAll(model.Offset) Outcome { return Outcome{Result: Accepted} }

func TestASuspendedWorkerReturnsItsMessagesWithoutAnAttempt(t *testing.T) {
	f := newFixture(acceptAll, "a", "a", "a", "a")
	f.run(20 * time.Millisecond)
	f.Suspend()
	f.run(time.Second)
	if !f.TurnOver(f.now) || f.HeldBytes() != 0 || len(f.posted) != 1 {
		t.Fatalf("it holds %d bytes and has posted %v", f.HeldBytes(), f.posted)
	}
	f.Resume()
	f.run(time.Second)
	if !slices.Equal(f.posted, []model.Offset{0, 1, 2, 3}) || len(f.attempts) > 0 {
		t.Errorf("posted %v with the failed attempts %v", f.posted, f.attempts)
	}
}

func TestAContendedWorkerWaitsForNoMessage(t *testing.T) {
	f := newFixture(acceptAll, "a", "b", "c")
	f.SetContended(true)
	for range 100 {
		if f.TurnOver(f.now) {
			break
		}
		e := f.Poll(f.now)
		for _, m := range e.Requests {
			f.RequestDone(f.now, m, acceptAll(m.Offset))
		}
		for _, c := range e.Calls {
			if pull, ok := c.Request.(*call.Pull); ok && pull.Wait > 0 {
				t.Fatalf("a pull waits for %v", pull.Wait)
			}
			f.CallDone(f.now, c, f.serve(c.Request), nil)
		}
	}
	if !f.TurnOver(f.now) || !f.Drained() || len(f.acked) != 3 {
		t.Errorf("the turn goes on, or ended with %d of 3 messages", len(f.acked))
	}
}
