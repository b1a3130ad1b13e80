package node_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// putChecksum stores the CRC-32C of b[4:] in b[:4].
func putChecksum(b []byte) {
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], crc32.MakeTable(crc32.Castagnoli)))
}

// editLastFrame changes the last journal frame that edit accepts, and keeps its checksum valid.
func editLastFrame(edit func(frame []byte) bool) func([]byte) {
	return func(data []byte) {
		var frames [][]byte
		for engine := simdisk.NewEngine(nil, ""); len(data) > 0; {
			start, end, _ := engine.Unwrap(data)
			frames, data = append(frames, data[start:end]), data[end:]
		}
		for _, frame := range slices.Backward(frames) {
			if edit(frame) {
				putChecksum(frame)
				return
			}
		}
	}
}

func setFrameByte(at int) func([]byte) {
	return editLastFrame(func(frame []byte) bool { frame[at] = 100; return true })
}

func setFileFormat(data []byte) {
	data[12] = 100
	putChecksum(data[4:])
}

var newerFormats = []struct {
	name, prefix, suffix string
	edit                 func(data []byte)
}{
	{"identity", "IDENTITY", "", setFileFormat},
	{"manifest", "MANIFEST", "", setFileFormat},
	{"checkpoint", "checkpoint-", "", setFileFormat},
	{"record type", "journal/", "", setFrameByte(32)},
	{"record flags", "journal/", "", setFrameByte(33)},
	{"last journal frame", "journal/", "", setFrameByte(34)},
	{"raft record", "journal/", "", editLastFrame(func(frame []byte) bool {
		if frame[32] == byte(core.RecordReady) {
			frame[record.HeaderSize] = 100
		}
		return frame[32] == byte(core.RecordReady)
	})},
	{"metadata command", "journal/", "", editLastFrame(func(frame []byte) bool {
		at := bytes.Index(frame, call.Encode(nil, &call.OpenProducer{Name: "marker"}))
		if at >= 0 {
			frame[at] = 253 // no call has this kind
		}
		return at >= 0
	})},
	{"segment footer", "segments/", ".segment", func(data []byte) {
		footer := data[len(data)-64:]
		footer[44] = 100
		putChecksum(footer[4:])
	}},
	{"batch", "segments/", ".active", func(data []byte) {
		data[40] = 100
		putChecksum(data[32:binary.LittleEndian.Uint32(data[36:])])
	}},
}

func TestNewerFormatsAreRefusedAndKept(t *testing.T) {
	c := newCluster(t, 3, small())
	c.createTopic("orders", 1, 3)
	c.writer().send("n1", 60)
	c.pass(40 * time.Second)
	c.pass(40 * time.Second) // a checkpoint now covers all segments
	if _, err := c.call("n1", &call.OpenProducerCall{Name: "marker"}); err != nil {
		t.Fatal(err)
	}
	c.pass(time.Second)
	c.crash("n2")
	intact := c.nodes["n2"].disk
	for _, test := range newerFormats {
		t.Run(test.name, func(t *testing.T) {
			d := intact.Clone()
			c.ok(d.Delete(node.OpenSegmentsFile)) // it would stand in for the footers
			files := slices.DeleteFunc(filesIn(d, test.prefix), func(f string) bool {
				return !strings.HasSuffix(f, test.suffix)
			})
			file := files[len(files)-1]
			data := read(t, d, file)
			test.edit(data)
			if err := d.Overwrite(file, 0, data); err != nil {
				t.Fatal(err)
			}
			if report := verify(t, d); !report.Newer || len(report.Findings) != 1 {
				t.Errorf("Verify = %+v", report)
			}
			c.nodes["n2"].disk = d
			var refused *record.Refused
			if err := c.tryStart("n2"); !errors.As(err, &refused) || !refused.Newer ||
				!strings.Contains(refused.Cause, "needs a newer release") || !strings.Contains(refused.Advice, "intact") {
				t.Errorf("Open = %v", err)
			}
			if !bytes.Equal(read(t, d, file), data) {
				t.Errorf("%s was changed", file)
			}
		})
	}
}

func TestNewerPacketsAreCountedAndLogged(t *testing.T) {
	c := newCluster(t, 3, small())
	c.createTopic("orders", 1, 3)
	c.notes = nil
	for range 3 {
		packet := wire.Codec{Buf: []byte{byte(compat.Packet.Number(compat.Latest()) + 1), 1, 2, 3}}
		c.nodes["n1"].host.Step(core.Packet{From: "n2", Data: packet.Sealed().Join()})
	}
	if n := c.load("n1").PacketsTooNew; n != 3 || len(c.notes) != 1 || !c.noted("needs a newer release") {
		t.Errorf("counted %d packets and logged %q", n, c.notes)
	}
}

// upgradable returns a cluster at the floor whose nodes all run the latest release.
func upgradable(t *testing.T) *cluster {
	c := newClusterWith(t, 3, core.Config{MaxVersion: compat.Floor})
	c.createTopic("orders", 1, 3)
	c.cfg.MaxVersion = compat.Latest()
	for _, id := range c.names {
		c.crash(id)
		c.start(id)
	}
	c.pass(3 * time.Second)
	return c
}

func TestDryRunKeepsRollbackPossible(t *testing.T) {
	c := upgradable(t)
	plan := must[*call.UpgradeClusterResult](t)(c.call("n2", &call.UpgradeCluster{DryRun: true}))
	if plan.From != compat.Floor || plan.To != compat.Latest() {
		t.Errorf("plan = %+v", plan)
	}
	c.pass(5 * time.Second)
	c.cfg.MaxVersion = compat.Floor
	for _, id := range c.names {
		c.crash(id)
		if err := c.tryStart(id); err != nil {
			t.Errorf("rollback of %s: %v", id, err)
		}
	}
}

func TestInterruptedUpgradeNamesTheNodeAndResumes(t *testing.T) {
	c := upgradable(t)
	c.nodes["n3"].stuck = true
	_, err := c.call("n2", &call.UpgradeCluster{})
	if err == nil || !strings.Contains(err.Message, "waiting for node n3") {
		t.Fatalf("UpgradeCluster = %v", err)
	}
	c.crash("n3")
	c.nodes["n3"].stuck, c.cfg.MaxVersion = false, compat.Floor
	c.start("n3")
	c.pass(5 * time.Second)
	c.publish("n3", "orders", "k", "the node that rolled back still serves")
	if v := c.load("n1").ClusterVersion; v != compat.Floor || !c.noted("node n3 needs a newer release") {
		t.Fatalf("cluster version %d; log %q", v, c.notes)
	}
	c.crash("n3")
	c.cfg.MaxVersion = compat.Latest()
	c.start("n3")
	c.until("the upgrade to resume", func() bool { return c.load("n3").ClusterVersion == compat.Latest() })
}

// The version reaches IDENTITY before the bootstrap record reaches the journal. If the
// node crashes in between and later joins a cluster at the floor, it must not upgrade that cluster.
func TestInterruptedBootstrapLeavesNoVersion(t *testing.T) {
	alone := newCluster(t, 1, core.Limits{})
	alone.crash("n1")
	alone.wipe("n1")
	n := alone.nodes["n1"]
	n.fatal = func(error) { n.host = nil; n.life++ }
	n.disk.Fail(simdisk.OpWrite, "journal", 1)
	alone.until("the journal to fail", func() bool { return n.host == nil })
	alone.crash("n1")
	if v, err := node.VersionOf(n.disk.FS()); v.Prepared != compat.Latest() {
		t.Fatalf("after the crash: %+v, %v", v, err)
	}
	c := upgradable(t)
	c.crash("n1")
	c.nodes["n1"].disk = n.disk
	c.start("n1")
	c.until("n1 to join", func() bool { return c.nodes["n1"].host.Shard().Ready() })
	for _, id := range c.names {
		if v, err := node.VersionOf(c.nodes[id].disk.FS()); v.Prepared != compat.Floor || err != nil {
			t.Errorf("%s: %+v, %v", id, v, err)
		}
	}
}

func TestOtherClusterDoesNotEndRollback(t *testing.T) {
	c := upgradable(t)
	other := newCluster(t, 3, core.Limits{})
	other.queue = nil // nothing has run yet
	for _, id := range other.names {
		other.wipe(id) // gives the directory another id than c's
	}
	other.createTopic("orders", 1, 3)
	other.crash("n3")
	c.crash("n3")
	c.nodes["n3"].disk = other.nodes["n3"].disk
	c.start("n3")
	c.pass(10 * time.Second)
	for _, id := range []model.NodeID{"n1", "n2"} {
		if v := c.load(id).PreparedVersion; v != compat.Floor || !c.noted("cluster") {
			t.Errorf("%s prepared for version %d; log %q", id, v, c.notes)
		}
	}
}
