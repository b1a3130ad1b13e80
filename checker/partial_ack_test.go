package checker

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// Only a throttled ack of several offsets can have moved the cursor although it was refused.
func TestRefusedAckThatMovesTheCursor(t *testing.T) {
	for name, c := range map[string]struct {
		reason  model.Reason
		offsets []model.Offset
		allowed bool
	}{
		"throttled, several offsets": {model.ReasonThrottled, []model.Offset{0, 4}, true},
		"throttled, one offset":      {model.ReasonThrottled, []model.Offset{0}, false},
		"fenced":                     {model.ReasonFenced, []model.Offset{0, 4}, false},
	} {
		b := work(false)
		b.give(span{1000, 1010}, "m1", 1, 0, 10, 1)
		ack := b.ackOne(span{1020, 1030}, "m1", c.offsets...)
		ack.Outcome, ack.Reason = OutcomeRefused, c.reason
		b.grave()
		b.done(1040, 0)

		failed := false
		for _, v := range Check(&b.h, b.final).Verdicts {
			failed = failed || v.Result == Failed
		}
		if failed == c.allowed {
			t.Errorf("%s: the history fails: %v", name, failed)
		}
	}
}
