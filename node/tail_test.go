package node_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// The journal's sync and the segment's run at once, so a crash can follow either one alone. A
// process that was only killed leaves the batch in the page cache, and the power may fail later.
func TestACrashBetweenConcurrentSyncs(t *testing.T) {
	recovered := map[simdisk.Keep]int{}
	for _, keep := range []simdisk.Keep{simdisk.KeepNone, simdisk.KeepAll} {
		for cut, acked := 0, false; !acked; cut++ {
			c := newCluster(t, 1, core.Limits{StraightBytes: 1})
			n, f := c.nodes["n1"], &fuse{}
			c.createTopic("orders", 1, 1)
			n.wrap = func(fs disk.FS) disk.FS { return fusedFS{fs, f} }
			c.crash("n1")
			c.start("n1")
			c.publish("n1", "orders", "k", "first")
			c.pass(time.Second)

			f.armed, f.left = true, cut
			n.fatal = func(error) { n.host = nil; n.life++ }
			n.host.Step(core.Request{ID: 1 << 40, Deadline: c.now.Add(time.Minute), Call: &call.Publish{Topic: "orders",
				Messages: []batch.Message{{Key: []byte("k"), Payload: []byte("second")}}}})
			c.until("a response or the crash", func() bool { return n.host == nil || n.replies[1<<40] != nil })
			acked = n.replies[1<<40] != nil
			n.host, n.fatal, n.wrap = nil, nil, nil
			n.life++
			n.disk.Crash(simdisk.CrashMode{Keep: keep}, nil)
			if r := verify(t, n.disk); len(r.Findings) > 0 {
				t.Fatalf("crash after %d operations: %+v", cut, r)
			}
			c.start("n1")
			got := c.fetchAll("n1", "orders", 0)
			if len(got) == 0 || acked && len(got) != 2 {
				t.Fatalf("crash after %d operations, acknowledged %v: %q", cut, acked, got)
			}
			recovered[keep] += len(got)
			n.host = nil
			n.life++
			n.disk.Crash(simdisk.CrashMode{Keep: simdisk.KeepNone}, rand.New(rand.NewPCG(1, 1)))
			c.start("n1")
			if again := c.fetchAll("n1", "orders", 0); !slices.Equal(again, got) {
				t.Fatalf("crash after %d operations: %q became %q", cut, got, again)
			}
		}
	}
	if recovered[simdisk.KeepAll] <= recovered[simdisk.KeepNone] {
		t.Errorf("no crash left a record without its batch: %v", recovered)
	}
}
