package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

var bothPartitions = &call.Scope{Partitions: []model.Partition{0, 1}}

// shareBench has the share consumers a and b.
func shareBench(t *testing.T) *bench {
	b := sharedBench(t, 2, model.SubscriptionSettings{})
	for _, m := range []model.MemberID{"a", "b"} {
		must[*call.Granted](b, &call.Grant{Target: target(), Member: m, MaxMessages: 1, Consumer: call.ConsumerShare,
			Detached: &call.Detached{Lease: time.Minute}, Scope: bothPartitions})
	}
	return b
}

func (b *bench) shareRead(m model.MemberID, token uint64, offset model.Offset) *call.Deliver {
	req := b.detachedRead(0, offset, offset+1)
	req.Member = m
	req.Token = token
	req.Consumer = call.ConsumerShare
	req.Scope = bothPartitions
	return req
}

// The first try makes the member busy. If the second got nothing, the message would stay locked and lose an attempt.
func TestABusyShareConsumerGetsItsRepeatedDelivery(t *testing.T) {
	for name, shareAnEntry := range map[string]bool{"one entry": true, "two entries": false} {
		t.Run(name, func(t *testing.T) {
			b := shareBench(t)
			b.Call(b.shareRead("b", 6, 2)) // the next calls wait for its entry
			b.Call(b.shareRead("a", 7, 0))
			if !shareAnEntry {
				b.Settle()
			}
			b.wantGave(must[*call.Delivered](b, b.shareRead("a", 7, 0)), got{0, 1})
			b.wantGave(must[*call.Delivered](b, b.shareRead("a", 8, 1)))
		})
	}
}
