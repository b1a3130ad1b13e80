package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// afterRetry returns a subscription whose last delivery was a retry. That message, 0/0, is ready again, and
// partition 1 has untried ones.
func afterRetry(t *testing.T) *bench {
	b := controlBench(t, 2, model.SubscriptionSettings{Mode: model.ModeShared})
	for range 2 {
		g := b.grant("a", 0)
		d := must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Generation: g.Generation, Messages: 1,
			Ranges: []call.Range{span(0, 0, 1)}, Ends: slices.Concat(at(0, 1), at(1, 5))})
		b.giveBack("a", d, 0, 0)
		b.pass(time.Second)
	}
	return b
}

func offersRetry(g *call.Granted) bool {
	return slices.ContainsFunc(g.Ranges, func(r call.Range) bool { return r.Partition == 0 && r.From == 0 })
}

func TestRetriesDoNotWaitForMessagesOutsideTheScope(t *testing.T) {
	b := afterRetry(t)
	scope := &call.Scope{Partitions: []model.Partition{0}}
	if g := must[*call.Granted](b, &call.Grant{Target: target(), Member: "a", Scope: scope}); !offersRetry(g) {
		t.Errorf("the grant has %v", g.Ranges)
	}
}

func TestRetriesDoNotWaitForMessagesThatCannotBeRead(t *testing.T) {
	b := afterRetry(t)
	if g := b.grant("a", 0); offersRetry(g) {
		t.Fatalf("it is the turn of the untried messages, but the grant has %v", g.Ranges)
	}
	b.pass(minStarvation)
	if g := b.grant("a", 0); !offersRetry(g) {
		t.Errorf("after a pull without messages, the grant has %v", g.Ranges)
	}
}
