package gateway

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// deafPeers are nodes that this one hears, but that do not hear it.
type deafPeers struct {
	Host
	deaf map[model.NodeID]bool
}

func (d deafPeers) Responsive(n model.NodeID) bool { return !d.deaf[n] }

func TestNodeThatNobodyHearsIsIsolated(t *testing.T) {
	f := newFake(t)
	for _, g := range f.groups {
		f.leaders[g.ID] = "b"
	}
	f.g.h = deafPeers{f.g.h, map[model.NodeID]bool{"b": true, "c": true}}
	f.request(1, &call.GetRouting{Topics: []string{"orders"}})
	routing := f.result(1).(*call.GetRoutingResult)
	if !routing.Isolated || !routing.Topics[0].Partitions[0].Offline {
		t.Errorf("got %+v", routing)
	}
	member := call.GroupMemberRef{GroupRef: call.GroupRef{Group: "g"}, Member: "m"}
	f.request(2, &call.GroupHeartbeat{GroupMemberRef: member})
	_ = f.refused(2, model.ReasonNoLeader)
	f.idle()
}

func TestPollWaitsForADistantPartition(t *testing.T) {
	for name, c := range map[string]struct {
		deaf     bool
		distance time.Duration
		want     bool
	}{
		"distant":      {distance: 300 * time.Millisecond, want: true},
		"unresponsive": {distance: 2 * stragglerWait, deaf: true},
		"stalled":      {distance: maxStragglerWait + 2*stragglerWait},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFake(t)
			f.g.cfg.TryTimeout = 3 * time.Second
			f.g.h = deafPeers{f.g.h, map[model.NodeID]bool{"b": c.deaf}}
			f.leaders[model.FirstPartitionGroup], f.leaders[model.FirstPartitionGroup+1] = "a", "b"
			f.request(1, &call.LocatePartitions{Poll: true, Wait: 500 * time.Millisecond,
				Positions: []call.Position{{Topic: "orders"}, {Topic: "orders", Partition: 1}}})
			local, distant := f.next(), f.next()
			f.answer(local, &call.Located{HighWatermark: 9})
			f.pass(c.distance)
			f.answer(distant, &call.Located{HighWatermark: 9})
			positions := f.result(1).(*call.LocatePartitionsResult).Positions
			if got := positions[1].Located != nil; got != c.want {
				t.Errorf("the distant partition is in the response: %v", got)
			}
			f.idle()
		})
	}
}
