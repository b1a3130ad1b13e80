package partition

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// leadUntrusted returns a leader that has recorded that its clock is wrong.
func leadUntrusted(t *testing.T, limits Limits) (*grouptest.Host, *Machine) {
	t.Helper()
	h, m := lead(t, limits)
	h.Trusted = false
	h.WallNow += model.Wall(365 * day)
	m.RecordClock(h)
	h.Settle()
	return h, m
}

func TestAWrongClockKeepsTheMinimumLag(t *testing.T) {
	h, m := leadUntrusted(t, Limits{SegmentAge: time.Minute})
	pass(h, time.Hour, time.Minute) // this time is not the message's
	put(t, h, messages(1, batch.Options{}))
	backlog := func() model.Offset { return compactedLog{m, h}.Backlog(10*time.Minute, 100).End }
	pass(h, 9*time.Minute, time.Minute)
	if len(m.Segments()) != 2 || backlog() != 0 {
		t.Fatalf("after 9 minutes: segments %+v, backlog up to %d", m.Segments(), backlog())
	}
	pass(h, time.Minute, time.Minute)
	if backlog() != 1 {
		t.Errorf("after 10 minutes, the backlog ends at %d", backlog())
	}
}

func TestAWrongClockForgetsOnlySilentProducers(t *testing.T) {
	h, m := leadUntrusted(t, Limits{MaxProducers: 3})
	pass(h, time.Hour, time.Minute)
	if _, err := h.Do(&call.Fence{Producer: 1, Epoch: 1}); err != nil {
		t.Fatal(err)
	}
	put(t, h, messages(1, from(2, 1, 0)))
	put(t, h, messages(1, from(3, 1, 0)))
	refusesNew := func(id model.ProducerID) {
		t.Helper()
		_, err := h.Do(appendOf(messages(1, from(id, 1, 0))))
		wantErr(t, err, model.ResourceExhausted, model.ReasonThrottled)
		h.Settle()
	}
	pass(h, model.CrowdedExpiry-time.Minute, time.Minute)
	put(t, h, messages(1, from(3, 1, 1)))
	refusesNew(4)
	if m.Producers() != 3 {
		t.Fatalf("%d producers are left too early", m.Producers())
	}

	pass(h, time.Minute, time.Minute)
	for id := model.ProducerID(4); id <= 5; id++ {
		refusesNew(id)
		put(t, h, messages(1, from(id, 1, 0)))
	}
	refusesNew(6)
	if !put(t, h, messages(1, from(3, 1, 1))).Duplicate {
		t.Error("an active producer was forgotten")
	}

	pass(h, model.ProducerExpiry+time.Hour, 10*time.Minute)
	if m.Producers() != 0 || m.LogStart() != 0 {
		t.Errorf("after a week: %d producers, and the log starts at %d", m.Producers(), m.LogStart())
	}
}
