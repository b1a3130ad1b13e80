package node_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// A follower's entries refer to the packet that they came in, so the packets that the garbage collector
// cannot free show every reference to a batch, including those that no budget counts.
func TestIdlePartitionsKeepNoBatchesBeyondTheCache(t *testing.T) {
	const topics, size, cached = 12, 32 * kilo, 2
	c := newCluster(t, 3, core.Limits{RecentBytes: cached * size})
	received := map[model.NodeID][]weak.Pointer[byte]{}
	c.received = func(to model.NodeID, packet []byte) {
		if len(packet) > size+batch.HeaderSize {
			received[to] = append(received[to], weak.Make(&packet[0]))
		}
	}
	for i := range topics {
		topic := fmt.Sprint("t", i)
		c.createTopic(topic, 1, 3)
		c.publish("n1", topic, "k", strings.Repeat("x", size))
	}
	c.pass(time.Second)
	runtime.GC()
	total := 0
	for id, packets := range received {
		total += len(packets)
		kept := slices.DeleteFunc(packets, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
		if len(kept) > cached {
			t.Errorf("node %s keeps %d batches in memory; its cache has room for %d", id, len(kept), cached)
		}
	}
	if total < 2*topics {
		t.Errorf("%d large packets arrived; want one per follower", total)
	}
	runtime.KeepAlive(c)
}
