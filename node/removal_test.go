package node_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// After a failed fsync of the segments directory, later entries in it may never become durable. A node
// that went on would lose the segments of its next replica in a crash.
func TestFailedSyncWhileRemovingSegmentsStopsTheNode(t *testing.T) {
	c := newCluster(t, 1, core.Limits{})
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	c.writer().send("n1", 5)
	c.until("a segment file", func() bool { return len(c.segmentsOf("n1", "")) > 0 })
	must[*call.Done](t)(c.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "orders"}}))

	var stopped error
	n.fatal = func(err error) { stopped = err }
	n.disk.FailSync("segments", 1)
	c.until("the node to stop", func() bool { return stopped != nil })
	if !errors.Is(stopped, simdisk.ErrFault) || !strings.Contains(stopped.Error(), "remove the segments") {
		t.Errorf("the node stopped with %q, want the failed removal", stopped)
	}
}
