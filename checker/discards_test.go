package checker

import "testing"

// Offset 4 is delivered some times and never acked.
func TestADiscardNeedsACauseAndACount(t *testing.T) {
	for name, c := range map[string]struct {
		deliveries         uint32
		rejected, discards bool
		counted            uint64
		isLost             bool
	}{
		"after its attempts":        {deliveries: 3, discards: true, counted: 1},
		"after a reject":            {deliveries: 1, rejected: true, discards: true, counted: 1},
		"with an attempt left":      {deliveries: 2, discards: true, counted: 1, isLost: true},
		"without a count":           {deliveries: 3, discards: true, isLost: true},
		"by any other subscription": {deliveries: 3, counted: 1, isLost: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := work(false)
			b.h.Ops[1].Create.DeadLetters, b.h.Ops[1].Create.Discards = "", c.discards
			b.give(span{900, 910}, "m1", 8, 0, 4, 1)
			b.give(span{920, 930}, "m1", 9, 5, 10, 1)
			for attempt := uint32(1); attempt <= c.deliveries; attempt++ {
				at := Moment(attempt) * 1000
				b.give(span{at, at + 10}, "m1", uint64(attempt), 4, 5, attempt)
				b.op(span{at + 20, at + 30}, Op{Nack: &Nack{Subscription: "t/s", Member: "m1", Generation: 1, Offset: 4,
					Delivery: uint64(attempt), Reject: c.rejected}})
			}
			b.done(5000, 4)
			b.final.Subscriptions = []FinalSubscription{
				{Subscription: "t/s", Partitions: []Cursor{{Offset: 10}}, Discarded: c.counted},
			}
			report := Check(&b.h, b.final)
			failures := report.Failures()
			isLost := len(failures) == 1 && failures[0].Name == LostMessage
			if isLost != c.isLost || (!isLost && report.Result() != OK) {
				t.Errorf("got %s", report)
			}
		})
	}
}
