package core

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestForwardedReadsAreFlowControlled(t *testing.T) {
	const readers, size, window = 100, 16 << 10, 64 << 10
	r := newRig(t, 3, Limits{InflightBytes: window})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", strings.Repeat("x", size))
	r.run(time.Second)
	leader, _ := r.nodes["n1"].s.Replica(model.FirstPartitionGroup).LeaderNode()
	via := r.nodes["n1"]
	if via.id == leader {
		via = r.nodes["n2"]
	}
	sent, served, peak := 0, 0, 0
	r.stop = func(n *rigNode, e Effect) bool {
		if s, ok := e.(Send); ok && n.id == leader {
			sent += s.Data.Len() / size
			peak = max(peak, (sent-served)*size)
		}
		if reply, ok := e.(Reply); ok {
			if served++; reply.Err != nil || reply.Result.(*call.FetchResult).Next != 1 {
				t.Errorf("fetch %d: %+v, %v", reply.ID, reply.Result, reply.Err)
			}
		}
		return false
	}
	for i := range uint64(readers) {
		via.step(Request{ID: 1<<32 + i, Call: &call.Fetch{Topic: "orders"}, Deadline: r.instant().Mono.Add(time.Minute)})
	}
	r.until("all fetches", func() bool { return served == readers })
	if peak > window+size || sent != readers {
		t.Errorf("%d bytes were in flight, with a window of %d; %d responses were sent", peak, window, sent)
	}
}
