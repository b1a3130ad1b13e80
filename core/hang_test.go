package core

import (
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
)

// A leader whose disk completes nothing goes on to beat, and its partition would stand still
// for as long. Another one leads soon, keeps the lead while the disk hangs, and what was
// written to it is not lost.
func TestADiskThatHangsLeadsNothing(t *testing.T) {
	r := newRig(t, 3, Limits{})
	r.startAll()
	r.createTopic("orders", 1, 3)
	r.publish("n1", "orders", "m")
	g := r.nodes["n1"].s.Replica(firstPartition).Group()
	first := r.nodes[g.Replicas[0].Node]
	leads := func() bool { return first.s.Replica(firstPartition).Leading() }
	r.until("the preferred one to lead", leads)

	r.run(5 * time.Second)
	first.hold = true
	r.run(5 * time.Second)
	if !leads() {
		t.Fatal("a disk that has nothing to do was taken for one that hangs")
	}
	message := &call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: []byte("it hangs")}}}
	began := r.now
	first.step(Request{ID: 1, Call: message, Deadline: r.now.Add(20 * time.Second)})
	r.until("another one to lead", func() bool {
		return r.nodes[g.Replicas[1].Node].s.Replica(firstPartition).Leading() ||
			r.nodes[g.Replicas[2].Node].s.Replica(firstPartition).Leading()
	})
	if waited := r.now.Sub(began); waited < time.Second || waited > 3*time.Second {
		t.Errorf("another one led after %v", waited)
	}
	r.publish(g.Replicas[1].Node, "orders", "m")
	if !first.s.Load().DiskHangs || !strings.Contains(strings.Join(first.notes, "\n"), "the disk has been stalled") {
		t.Errorf("nobody was told: %q", first.notes)
	}
	for range 10 {
		if r.run(balanceAfter / 2); leads() {
			t.Fatal("it leads again, and its disk hangs")
		}
	}
	first.hold = false
	r.until("it to lead again", leads)
	if first.s.Load().DiskHangs || first.machine().HighWatermark() != 3 {
		t.Errorf("hangs %t, high watermark %d", first.s.Load().DiskHangs, first.machine().HighWatermark())
	}
}

// A process that was stopped finds its disk's word after it has looked at the clock.
func TestAProcessThatWasStoppedDoesNotBlameItsDisk(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	n := r.nodes["n1"]
	n.hold = true
	n.step(Request{ID: 1, Call: &call.Admin{Request: &call.CreateTopic{Name: "orders", Partitions: 1}},
		Deadline: r.now.Add(time.Hour)})
	r.now = r.now.Add(time.Minute)
	n.step(Tick{})
	if n.s.Load().DiskHangs {
		t.Fatal("one look was enough")
	}
	if r.run(3 * time.Second); !n.s.Load().DiskHangs {
		t.Fatal("it hangs, and nobody sees it")
	}
	n.hold = false
	r.until("the disk to go on", func() bool { return !n.s.Load().DiskHangs })
}

func TestALateEventLoopDoesNotBlameItsDisk(t *testing.T) {
	r := newRig(t, 1, Limits{})
	r.startAll()
	n := r.nodes["n1"]
	n.hold = true
	n.step(Request{ID: 1, Call: &call.Admin{Request: &call.CreateTopic{Name: "orders", Partitions: 1}},
		Deadline: r.now.Add(time.Hour)})
	for asked := r.now; r.now.Sub(asked) < 5*time.Second; {
		r.now = r.now.Add(100 * time.Millisecond)
		n.step(Tick{Behind: r.now.Sub(asked)}) // the sync's completion is still in the queue
	}
	if n.s.Load().DiskHangs {
		t.Error("the disk counts as stalled")
	}
}
