package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (b *bench) describe() *call.Description {
	b.Helper()
	return must[*call.Description](b, &call.Describe{Target: target()})
}

// live lets time pass for a member that sends heartbeats and nothing else.
func (b *bench) live(m model.MemberID, d time.Duration) {
	for ; d > 0; d -= time.Second {
		b.Advance(time.Second)
		b.Settle()
		must[*call.Empty](b, &call.Heartbeat{Target: target(), Member: m})
	}
}

func TestRedeliveriesAreCountedOverSeeks(t *testing.T) {
	b := newBench(t, 1)
	for range 3 {
		d := b.pull("a", 0, 2)
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation,
			Offsets: []call.PartitionOffset{{Offset: 0}}, Delay: time.Millisecond})
		b.Advance(time.Second)
		b.seek(0, 0)
	}
	b.failover()
	if n := b.describe().Cursors[0].Returned; n != 3 {
		t.Fatalf("%d redeliveries, want 3", n)
	}
}

func TestAThrottledAckIsNotARunningHandler(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	b.machine().config.MaxAhead = 1
	d := b.draw("a", 0, 5, 5)
	running := func() call.RunningMessage { return b.describe().Cursors[0].Health.Running }
	b.ackEach("a", d.Generation, 2)
	if r := running(); !r.Present || r.Offset != 0 {
		t.Fatalf("the message at the cursor can be acked, but the running one is %+v", r)
	}
	b.giveBack("a", d, time.Minute, 0, 1, 3)
	if b.ackEach("a", d.Generation, 4).Err == nil {
		t.Fatal("the ack was not throttled")
	}
	if r := running(); r.Present {
		t.Errorf("offset %d counts as running", r.Offset)
	}
}

func TestAFailoverDoesNotRestartTheTimeWithoutProgress(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	for range 10 {
		b.giveBack("a", b.draw("a", 0, 1, 1), time.Second, 0)
		b.live("a", 2*time.Second)
	}
	b.failover()
	if got := b.describe().Cursors[0].Progress; got.StoppedFor < 15*time.Second {
		t.Errorf("after 20 seconds of delays: %+v", got)
	}
}

func TestAnAckUnderAnotherNameCountsForTheHolder(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	d := b.draw("a", 0, 5, 5)
	b.live("a", 5*time.Second)
	b.ackEach("pubsub", d.Generation, 0, 1)
	if got := b.describe().Members[0].Health; got.UnfinishedFor > time.Second || got.Outcomes.Latest.Succeeded != 2 {
		t.Errorf("%+v", got)
	}
}

func TestAFailureAfterAHangDoesNotRestartTheTimeWithoutProgress(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{StuckAfter: 10 * time.Second, AckDeadline: time.Minute})
	d := b.draw("a", 0, 1, 1)
	b.live("a", 30*time.Second)
	b.giveBack("a", d, 0, 0)
	b.live("a", 2*time.Second)
	if got := b.describe().Cursors[0].Progress; got.StoppedFor < 20*time.Second {
		t.Errorf("after a hang of 30 seconds: %+v", got)
	}
}
