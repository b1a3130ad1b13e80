package node_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// segmentFaults damage the second of a node's closed segments.
var segmentFaults = map[string]func(d *simdisk.Disk, files []string) error{
	"truncated":  func(d *simdisk.Disk, f []string) error { return d.Replace(f[1], d.Bytes(f[1])[:500]) },
	"emptied":    func(d *simdisk.Disk, f []string) error { return d.Replace(f[1], nil) },
	"deleted":    func(d *simdisk.Disk, f []string) error { return d.Delete(f[1]) },
	"misplaced":  func(d *simdisk.Disk, f []string) error { return d.Replace(f[1], d.Bytes(f[0])) },
	"unreadable": func(d *simdisk.Disk, f []string) error { return d.MakeUnreadable(f[1], 0) },
}

// checkpointed starts a cluster whose topic has several segments, all covered by a checkpoint.
func checkpointed(t *testing.T, nodes int, limits core.Limits, scrubEvery time.Duration) (*cluster, *writer) {
	t.Helper()
	timing := core.Timing{ScrubEvery: scrubEvery, CheckpointAfter: time.Second}
	c := newClusterWith(t, nodes, core.Config{Limits: limits, Timing: timing})
	c.createTopic("orders", 1, uint32(nodes))
	w := c.writer()
	w.send("n1", 90)
	c.pass(3 * time.Second)
	return c, w
}

func (c *cluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) atRisk(via model.NodeID) bool {
	return must[*call.GetTopicResult](c.t)(c.call(via, &call.GetTopic{Name: "orders"})).Partitions[0].AtRisk
}

func (c *cluster) follower() model.NodeID {
	leader := c.leader()
	return c.names[slices.IndexFunc(c.names, func(n model.NodeID) bool { return n != leader })]
}

func TestSegmentFilesAreRepaired(t *testing.T) {
	c, w := checkpointed(t, 3, small(), 2*time.Second)
	for _, restart := range []bool{false, true} {
		for name, fault := range segmentFaults {
			id := c.leader()
			d, files := c.nodes[id].disk, c.segmentsOf(id, ".segment")
			want := read(t, d, files[1])
			c.notes = nil
			c.ok(fault(d, files))
			if restart {
				c.crash(id)
				c.start(id)
			}
			w.check(id)
			c.until("the repair of a file that was "+name, func() bool {
				return bytes.Equal(d.Bytes(files[1]), want) && c.noted("were repaired from node")
			})
			if l := c.load(id); !c.noted(files[1]+" is corrupt") || l.Repaired != l.Damaged || l.Unrepaired != 0 {
				t.Fatalf("%s, restart %v: %+v, %q", name, restart, l, c.notes)
			}
		}
	}
}

func TestWritesGoOnAfterAllFilesAreDeleted(t *testing.T) {
	c, w := checkpointed(t, 3, small(), 2*time.Second)
	for _, restart := range []bool{false, true} {
		d := c.nodes["n2"].disk
		for _, name := range c.segmentsOf("n2", "") {
			c.ok(d.Delete(name))
		}
		c.ok(d.Delete("segments/1024"))
		if restart {
			c.crash("n2")
			c.start("n2")
		}
		w.send("n1", 30)
		c.pass(6 * time.Second)
		if r := verify(t, d.Clone()); len(r.Findings) > 0 || c.load("n2").Repaired == 0 {
			t.Fatalf("restart %v: %+v", restart, r.Findings)
		}
	}
}

func TestAnotherPartitionsFileIsNeverServed(t *testing.T) {
	c := newClusterWith(t, 3, core.Config{Limits: small(), Timing: core.Timing{CheckpointAfter: time.Second}})
	for _, topic := range []string{"orders", "other1"} { // their files differ only in times and payloads
		c.createTopic(topic, 1, 3)
		for range 60 {
			c.publish("n1", topic, "k", topic)
		}
	}
	c.pass(3 * time.Second)
	const own, foreign = "segments/1024/00000000000000000000.segment", "segments/1025/00000000000000000000.segment"
	for _, restart := range []bool{false, true} {
		id := c.leader()
		d := c.nodes[id].disk
		want := read(t, d, own)
		c.ok(d.Replace(own, d.Bytes(foreign)))
		if r := verify(t, d.Clone()); len(r.Findings) != 1 || r.Findings[0].File != own {
			t.Fatalf("the offline check finds %+v", r.Findings)
		}
		if restart {
			c.crash(id)
			c.start(id)
		}
		if got := c.fetchAll(id, "orders", 0); len(got) != 60 || slices.Contains(got, "other1") {
			t.Fatalf("restart %v: read %q", restart, got)
		}
		c.until("the repair", func() bool { return bytes.Equal(d.Bytes(own), want) })
	}
}

func TestLostOffsetsStopNothingElse(t *testing.T) {
	c, w := checkpointed(t, 1, small(), 2*time.Second)
	d, files := c.nodes["n1"].disk, c.segmentsOf("n1", ".segment")
	content := read(t, d, files[0])
	c.ok(d.Delete(files[0]))
	c.crash("n1")
	c.start("n1")
	_, err := c.call("n1", &call.Fetch{Topic: "orders", Offset: 1})
	if err == nil || err.Code != model.DataLoss || !strings.Contains(err.Message, "offsets 0 to ") {
		t.Fatalf("a read of lost offsets: %v", err)
	}
	must[*call.FetchResult](t)(c.call("n1", &call.Fetch{Topic: "orders", Offset: 40}))
	w.send("n1", 3)
	c.pass(10 * time.Second)
	if l := c.load("n1"); !c.atRisk("n1") || l.Damaged != 1 || l.Unrepaired != 1 || l.ScrubAge > 3*time.Second {
		t.Fatalf("%+v", l)
	}
	file, failure := d.FS().Create(files[0]) // the operator puts a copy back
	c.ok(failure)
	c.ok(file.Close())
	c.ok(d.Replace(files[0], content))
	c.until("the file to be accepted", func() bool { return !c.atRisk("n1") })
	w.check("n1")
}

func TestADamagedFollowerIsARisk(t *testing.T) {
	c, _ := checkpointed(t, 3, small(), 2*time.Second)
	id, leader := c.follower(), c.leader()
	d, name := c.nodes[id].disk, c.segmentsOf(id, ".segment")[0]
	d.Fail(simdisk.OpWrite, name, 6)
	c.ok(d.Replace(name, nil))
	c.until("the risk", func() bool { return c.atRisk(leader) })
	c.until("the risk to end", func() bool { return !c.atRisk(leader) })
	if l := c.load(id); l.Repaired != 1 {
		t.Fatalf("%+v", l)
	}
}

func TestACopyBypassesTheLeadersDamage(t *testing.T) {
	c, _ := checkpointed(t, 3, small(), time.Hour)
	id, leader := c.follower(), c.leader()
	d, name := c.nodes[leader].disk, c.segmentsOf(leader, ".segment")[0]
	d.Fail(simdisk.OpWrite, name, 1<<30)
	c.ok(d.Replace(name, nil))
	c.crash(id)
	c.rebuilt(id, leader)
	c.until("the copy", func() bool { return len(c.nodes[id].disk.Bytes(name)) > 0 })
}

func slowScrub() core.Limits {
	limits := small()
	limits.ScrubBytes = 1 << 10
	return limits
}

func TestTheScrubPassesABusyPartition(t *testing.T) {
	c, w := checkpointed(t, 1, slowScrub(), time.Second)
	c.createTopic("later", 1, 1)
	for range 30 {
		c.publish("n1", "later", "k", "v")
	}
	c.ok(c.nodes["n1"].disk.Delete("segments/1025/00000000000000000000.segment"))
	for round := 0; c.load("n1").Damaged == 0; round++ {
		if round == 60 {
			t.Fatal("the scrub does not reach the second topic")
		}
		w.send("n1", 15) // more than the scrub reads meanwhile
		c.pass(time.Second)
	}
}

func TestTheScrubEndsDespiteRestarts(t *testing.T) {
	c, _ := checkpointed(t, 1, slowScrub(), time.Second)
	restart := func() {
		c.nodes["n1"].disk.Crash(simdisk.CrashMode{Keep: simdisk.KeepAll}, nil) // the process dies, not the machine
		c.crash("n1")
		c.start("n1")
	}
	for round := 0; c.load("n1").ScrubAge > 2*time.Second || round == 0; round++ {
		if round == 10 {
			t.Fatalf("no pass has ended: %+v", c.load("n1"))
		}
		restart()
		c.pass(2500 * time.Millisecond) // a third of a pass
		if l := c.load("n1"); round == 0 && l.ScrubAge < 5*time.Second {
			t.Fatalf("the age has not survived the restart: %+v", l)
		}
	}
	c.ok(c.nodes["n1"].disk.Replace(node.ScrubFile, nil))
	restart()
	c.until("a new pass", func() bool { return c.load("n1").Scrubbed > 0 })
}
