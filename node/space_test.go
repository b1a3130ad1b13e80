package node_test

import (
	"bytes"
	"cmp"
	"compress/flate"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/disk"
)

const (
	low     = 64 << 10
	reserve = 32 << 10
)

func spaced() core.Limits {
	l := small()
	l.FreeLow, l.FreeHigh = low, 2*low
	return l
}

// free sets how much room a node's disk has, and lets the node look.
func (c *cluster) free(id model.NodeID, bytes uint64) {
	c.nodes[id].disk.SetFree(bytes)
	c.look(id)
}

func (c *cluster) look(id model.NodeID) {
	c.t.Helper()
	n := c.nodes[id]
	free, err := n.disk.FS().Free()
	if err != nil {
		c.t.Fatal(err)
	}
	n.host.Step(core.DiskSpace{Free: free})
}

// try publishes a message without a producer.
func (c *cluster) try(via model.NodeID) *model.Error {
	c.t.Helper()
	_, err := c.call(via, &call.Publish{Topic: "orders",
		Messages: []batch.Message{{Key: []byte("k"), Payload: []byte("x")}}})
	return err
}

func (c *cluster) full(via model.NodeID, names ...model.NodeID) {
	c.t.Helper()
	err := c.try(via)
	if err == nil || err.Reason != model.ReasonDiskFull || err.RetryAfter == 0 {
		c.t.Fatalf("a publish with a full disk: %v", err)
	}
	for _, n := range names {
		if !strings.Contains(err.Message, string(n)) {
			c.t.Fatalf("%s is not named: %v", n, err)
		}
	}
}

func TestAFullDiskRefusesMessagesAndNothingElse(t *testing.T) {
	c := newCluster(t, 3, spaced())
	c.createTopic("orders", 1, 3)
	w := c.writer()
	w.send("n1", 30)
	must[*call.CreateSubscriptionCallResult](t)(c.call("n2", &call.CreateSubscriptionCall{Topic: "orders", Name: "audit"}))
	leader := c.leader()
	c.free(leader, low-1)
	c.full("n1", leader)
	c.full("n3", leader)
	// Reads, pulls, acks, seeks and changes of topics go on.
	w.check("n2")
	sub := "orders/audit"
	p := must[*call.PullResult](t)(c.call("n3", &call.Pull{Subscription: sub, Member: "a"}))
	must[*call.AckCallResult](t)(c.call("n3", &call.Ack{Subscription: sub, Member: "a", Generation: p.Generation,
		UpTo: []call.PartitionOffset{{Partition: 0, Offset: p.Ranges[0].To}}}))
	must[*call.SeekResult](t)(c.call("n1", &call.Seek{Subscription: sub}))
	c.createTopic("more", 1, 3)
	must[*call.Done](t)(c.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "more"}}))
	// Between the marks nothing changes; above the higher one it heals by itself.
	c.free(leader, 2*low-1)
	c.full("n1", leader)
	c.free(leader, 2*low)
	w.send("n1", 5)
	w.check("n2")
}

func TestFollowersDisksCount(t *testing.T) {
	c := newCluster(t, 3, spaced())
	c.createTopic("orders", 1, 3)
	w := c.writer()
	w.send("n1", 5)
	leader := c.leader()
	others := slices.DeleteFunc(slices.Clone(c.names), func(n model.NodeID) bool { return n == leader })
	wait := func() { // heartbeats tell
		end := c.now.Add(1e9)
		c.at(1e9, func() {})
		c.until("a second", func() bool { return c.now >= end })
	}
	c.free(others[0], low-1)
	wait()
	w.send("n1", 5) // one full follower is in nobody's way
	c.free(others[1], low-1)
	wait()
	c.full(leader, others...)
	if c.load(leader).DiskLow {
		t.Fatal("the leader's disk is not full")
	}
	c.free(others[0], 2*low)
	wait()
	w.send("n1", 5)
	w.check("n3")
}

func TestTheReserveIsMadeReleasedAndMadeAgain(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	has := func() bool { return slices.Contains(filesIn(n.disk, "RESERVE"), "RESERVE") }
	c.free("n1", 1<<20)
	c.until("a reserve", has)
	if size := len(read(t, n.disk, "RESERVE")); size != reserve {
		t.Fatalf("the reserve has %d bytes", size)
	}
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 5)
	c.free("n1", low/2) // not below: it stays
	c.free("n1", low/2-1)
	c.until("its release", func() bool { return !has() })
	free, err := n.disk.FS().Free()
	if err != nil || free < low/2-1+reserve-4096 {
		t.Fatalf("%d bytes are free: %v", free, err)
	}
	// A start on a full disk finds none, and makes none.
	c.crash("n1")
	c.start("n1")
	c.free("n1", low-1)
	c.full("n1", "n1")
	if has() {
		t.Fatal("a reserve was made on a full disk")
	}
	c.free("n1", 2*low+reserve)
	c.until("a reserve", has)
	c.crash("n1")
	c.start("n1")
	w.send("n1", 5)
	c.free("n1", low/2-1)
	c.until("the release of one found at the start", func() bool { return !has() })
}

// A write of segments that finds no space waits, checkpoints wait with it, and
// both go on when there is some; nothing restarts.
func TestASegmentThatFindsNoSpaceWaits(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 20)
	n.full = true // segments and checkpoints find no space, the journal does
	refused := 0
	for range 40 {
		if err := c.try("n1"); err == nil {
			w.next++
		} else if refused++; err.Reason != model.ReasonDiskFull {
			t.Fatal(err)
		}
	}
	if refused == 0 {
		t.Fatal("nobody was told")
	}
	if got := len(c.fetchAll("n1", "orders", 0)); got == 0 {
		t.Fatal("nothing can be read")
	}
	before := c.load("n1").Checkpoints
	n.full = false
	c.look("n1")
	want := w.next
	for range 80 {
		if err := c.try("n1"); err != nil {
			t.Fatal(err)
		}
		want++
	}
	c.until("a checkpoint", func() bool { return c.load("n1").Checkpoints > before+1 })
	if got := len(c.fetchAll("n1", "orders", 0)); got != want {
		t.Fatalf("%d of %d messages", got, want)
	}
	c.crash("n1")
	c.start("n1")
	if got := len(c.fetchAll("n1", "orders", 0)); got != want {
		t.Fatalf("%d of %d messages after a start", got, want)
	}
}

// Others filled the disk while the node was down: the start has the reserve's room.
func TestAStartOnAFullDiskHasTheReserve(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	has := func() bool { return slices.Contains(filesIn(n.disk, "RESERVE"), "RESERVE") }
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 5)
	c.free("n1", 1<<20)
	c.until("a reserve", has)
	c.crash("n1")
	n.disk.SetFree(0)
	c.start("n1")
	if has() {
		t.Fatal("the reserve is still there")
	}
	c.look("n1")
	c.full("n1", "n1")
	w.check("n1")
}

// Some file systems find out at a sync that there is no space. What was written then
// may be gone, though later syncs say nothing of it: the node must not go on.
func TestASyncWithoutSpaceStopsTheNode(t *testing.T) {
	limits := spaced()
	limits.CheckpointBytes = 1 << 30 // only a segment that ends is synced
	c := newCluster(t, 1, limits)
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 5)
	var ended error
	n.fatal = func(err error) { ended, n.host = err, nil; n.life++ }
	n.late = true
	for i := 0; i < 1000 && ended == nil; i++ {
		c.seq++
		id := c.seq
		n.host.Step(core.Request{ID: id, Deadline: c.now.Add(30e9), Call: &call.Publish{Topic: "orders",
			Messages: []batch.Message{{Key: []byte("k"), Payload: make([]byte, 1000)}}}})
		c.until("an answer or its end", func() bool { return ended != nil || n.replies[id] != nil })
	}
	if ended == nil {
		t.Fatal("it goes on")
	}
	wantAdvice(t, ended)
	n.fatal = nil
	c.crash("n1")
	c.start("n1")
	if got := c.fetchAll("n1", "orders", 0); len(got) < 5 {
		t.Fatalf("%d messages are left", len(got))
	}
}

const saysWhatToDo = "free space on the disk or enlarge it, then start this node again; " +
	"acknowledged messages are on a quorum of replicas, but keep this directory"

func wantAdvice(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, disk.ErrNoSpace) || !strings.Contains(err.Error(), saysWhatToDo) {
		t.Fatalf("%v does not say what to do", err)
	}
}

func TestAFullDiskThatStopsANodeSaysWhatToDo(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	w := c.writer()
	w.send("n1", 5)
	var ended error
	n.fatal = func(err error) { ended, n.host = err, nil; n.life++ }
	c.free("n1", 0)
	c.pass(time.Second)
	n.disk.SetFree(0) // another program takes the reserve's space too
	c.seq++
	n.host.Step(core.Request{ID: c.seq, Deadline: c.now.Add(30e9),
		Call: &call.Admin{Request: &call.CreateTopic{Name: "more", Settings: model.TopicSettings{Replicas: 1}}}})
	c.until("its end", func() bool { return ended != nil })
	wantAdvice(t, ended)
	c.crash("n1")
	n.disk.SetFree(0)
	wantAdvice(t, c.tryStart("n1"))
	n.disk.SetFree(1 << 20)
	n.fatal = nil
	c.start("n1")
	w.check("n1")
}

// What a checkpoint wrote before it found no space is given back at once: the journal
// needs it, without which the node stops.
func TestACheckpointThatFindsNoSpaceHoldsNone(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	c.writer().send("n1", 5)
	c.pass(time.Second)
	n.full = true
	for i, begun := 0, c.load("n1").Checkpoints; c.load("n1").Checkpoints == begun; i++ {
		must[*call.CreateSubscriptionCallResult](t)(c.call("n1",
			&call.CreateSubscriptionCall{Topic: "orders", Name: fmt.Sprint("s", i)}))
	}
	c.pass(time.Second)
	if !c.load("n1").DiskLow {
		t.Fatal("the checkpoint found space")
	}
	if left := filesIn(n.disk, "checkpoint-"); len(left) > 1 {
		t.Fatalf("it left %v", left)
	}
}

// A crash while the reserve is made leaves a part of it, which holds too little room.
func TestAPartOfTheReserveIsNoReserve(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	c.crash("n1")
	f, err := n.disk.FS().Create("RESERVE")
	if err == nil {
		_, err = f.WriteAt(make([]byte, reserve/2), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.start("n1")
	c.free("n1", 1<<20)
	c.pass(time.Second)
	made := read(t, n.disk, "RESERVE")
	if len(made) != reserve {
		t.Fatalf("the reserve has %d bytes", len(made))
	}
	// Nor does one that a file system makes smaller.
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.BestCompression)
	if err == nil {
		_, err = w.Write(made)
	}
	if err = errors.Join(err, w.Close()); err != nil || packed.Len() < reserve*9/10 {
		t.Fatalf("%d bytes are left of it where files are compressed: %v", packed.Len(), err)
	}
}

// A topic is deleted to make room, and its own segments are what finds none.
func TestATopicThatFillsTheDiskCanBeDeleted(t *testing.T) {
	c := newCluster(t, 1, spaced())
	n := c.nodes["n1"]
	c.createTopic("orders", 1, 1)
	c.writer().send("n1", 60)
	stored := filesIn(n.disk, "segments/")
	if len(stored) < 2 {
		t.Fatalf("only %v", stored)
	}
	n.full = true
	c.until("a write that finds no space", func() bool { return c.try("n1") != nil })
	must[*call.Done](t)(c.call("n1", &call.Admin{Request: &call.DeleteTopic{Name: "orders"}}))
	c.look("n1")
	c.until("its files to go", func() bool { return len(filesIn(n.disk, "segments/")) == 0 })
	if q := n.host.Queued(); q != 0 {
		t.Fatalf("%d bytes count as waiting", q)
	}
}

// publishBytes publishes one incompressible message of the given size.
func (c *cluster) publishBytes(via model.NodeID, size int) *model.Error {
	c.t.Helper()
	payload := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload)
	_, err := c.call(via, &call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: payload}}})
	return err
}

// freeAndWait sets the free space of nodes, and gives their peers a second to learn of it.
func (c *cluster) freeAndWait(bytes uint64, nodes ...model.NodeID) {
	for _, n := range nodes {
		c.free(n, bytes)
	}
	end := c.now.Add(time.Second)
	c.at(time.Second, func() {})
	c.until("a second", func() bool { return c.now >= end })
}

func TestALeaderWithoutRoomAboveTheThresholdTransfersLeadership(t *testing.T) {
	for name, free := range map[string]uint64{"no batch fits": low, "one batch fits at a time": 2 * low} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, spaced())
			c.createTopic("orders", 1, 3)
			c.writer().send("n1", 5)
			leader := c.leader()
			var err *model.Error
			for range 10 {
				c.freeAndWait(free, leader)
				err = cmp.Or(c.publishBytes(leader, low/4), c.publishBytes(leader, low/4))
				if err == nil {
					break
				}
			}
			if err != nil {
				t.Fatalf("two of three disks have space: %v", err)
			}
			if !c.load(leader).DiskLow {
				t.Error("the status does not show the disk")
			}
		})
	}
}

func TestABatchThatNoQuorumHasRoomForStopsNoSmallerOne(t *testing.T) {
	c := newCluster(t, 3, spaced())
	c.createTopic("orders", 1, 3)
	c.writer().send("n1", 5)
	leader := c.leader()
	others := slices.DeleteFunc(slices.Clone(c.names), func(n model.NodeID) bool { return n == leader })
	for range 10 {
		c.freeAndWait(low, leader, others[0])
		if err := c.publishBytes(leader, low/4); err == nil || err.Reason != model.ReasonDiskFull {
			t.Fatalf("a large batch: %v", err)
		}
		if err := c.try(leader); err != nil {
			t.Fatalf("a small batch: %v", err)
		}
	}
}
