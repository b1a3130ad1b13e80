package callhistory

import (
	"testing"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// stoppedClock is all that the recording of a heartbeat needs.
type stoppedClock struct {
	Cluster
	now checker.Moment
}

func (c stoppedClock) Now() checker.Moment { return c.now }

// Member a holds offsets 0 and 1 under a lease of 1,000. It drains at 200, and returns offset 1. Then b gets a message.
func TestDrainFreesOnlyWhatItReturns(t *testing.T) {
	const leaseLength, drainedAt = 1000, 200
	for name, c := range map[string]struct {
		namedDelivery uint64
		offset        model.Offset
		at            checker.Moment
		attempt       uint32
		want          string // the verdict that fails
	}{
		"the returned message":            {namedDelivery: 1, offset: 1, at: 300, attempt: 1},
		"the kept one after its lease":    {namedDelivery: 1, offset: 0, at: 2000, attempt: 2},
		"the kept one during its lease":   {namedDelivery: 1, offset: 0, at: 300, attempt: 2, want: checker.TwoHolders},
		"the kept one without an attempt": {namedDelivery: 1, offset: 0, at: 2000, attempt: 1, want: checker.AttemptsWrong},
		"before the drain":                {namedDelivery: 1, offset: 1, at: 150, attempt: 2, want: checker.TwoHolders},
		"another delivery was returned":   {namedDelivery: 7, offset: 1, at: 300, attempt: 2, want: checker.TwoHolders},
	} {
		t.Run(name, func(t *testing.T) {
			h := &checker.History{}
			record := func(at checker.Moment, op checker.Op) {
				op.Call = at
				h.Answer(h.Invoke(op), at+1, checker.OutcomeOK, "")
			}
			deliver := func(at checker.Moment, member model.MemberID, delivery uint64, messages ...checker.Message) {
				record(at, checker.Op{Pull: &checker.Pull{
					Subscription: "t/s", Member: member, Generation: 1, Delivery: delivery, Messages: messages,
				}})
			}
			message := func(offset model.Offset, attempt uint32) checker.Message {
				return checker.Message{Offset: offset, Payload: 100 + uint64(offset), Attempt: attempt}
			}
			record(0, checker.Op{Create: &checker.Create{Topic: "t", Partitions: 1}})
			record(10, checker.Op{Create: &checker.Create{
				Subscription: "t/s", Start: checker.TargetEarliest, Shared: true, Lease: leaseLength,
			}})
			published := []checker.Published{{Payload: 100}, {Payload: 101}}
			record(20, checker.Op{Publish: &checker.Publish{Topic: "t", Messages: published}})
			deliver(100, "a", 1, message(0, 1), message(1, 1))
			if c.at < drainedAt {
				deliver(c.at, "b", 2, message(c.offset, c.attempt))
			}

			heartbeat := &call.MemberHeartbeat{ExtendLease: call.ExtendLease{Subscription: "t/s", Member: "a"}}
			heartbeat.Report.Drain = &call.Drain{
				Unstarted: []call.PartitionOffset{{Offset: 1}}, Deliveries: []uint64{c.namedDelivery},
			}
			recorder := &Recorder{History: h, Cluster: stoppedClock{now: drainedAt}}
			recorder.Invoke(0, heartbeat, 1)(&call.MemberHeartbeatResult{}, nil)
			if c.at > drainedAt {
				deliver(c.at, "b", 2, message(c.offset, c.attempt))
			}

			report := checker.Check(h, checker.Final{})
			var failed string
			for _, verdict := range report.Failures() {
				failed += verdict.Name
			}
			if failed != c.want {
				t.Errorf("failed %q, want %q: %s", failed, c.want, report)
			}
		})
	}
}
