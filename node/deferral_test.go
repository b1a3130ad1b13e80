package node_test

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
)

// withDeferredWrites returns a node with acknowledged batches that are neither in a segment nor in the cache.
func withDeferredWrites(t *testing.T) (*cluster, *testNode, *writer) {
	t.Helper()
	c := newCluster(t, 1, core.Limits{HotBytes: 1, FreeLow: low, FreeHigh: 2 * low})
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 20)
	c.pass(time.Second)
	if n.host.Queued() == 0 {
		t.Fatal("20 small batches were written at once")
	}
	return c, n, w
}

func TestDeferredBatchesAreReadableAndDurable(t *testing.T) {
	c, n, w := withDeferredWrites(t)
	n.full = true
	w.check("n1")
	n.full = false
	c.crash("n1")
	c.start("n1")
	w.check("n1")
}

func TestDeferredBatchesAreWrittenInTimeOrWhenSpaceRunsLow(t *testing.T) {
	for name, cause := range map[string]func(*cluster){
		"time":  func(c *cluster) { c.pass(10 * time.Second) },
		"space": func(c *cluster) { c.free("n1", 4*low) },
	} {
		t.Run(name, func(t *testing.T) {
			c, n, w := withDeferredWrites(t)
			cause(c)
			c.pass(10 * time.Millisecond)
			if queued := n.host.Queued(); queued != 0 {
				t.Errorf("%d bytes are still queued", queued)
			}
			w.check("n1")
		})
	}
}
