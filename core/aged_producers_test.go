//go:build linux || darwin

package core

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// These benchmarks age state machines in virtual time, and then put their state into a shard to time its checkpoint:
//
//	go test ./core -run '^$' -bench Aged -benchtime 1x

// BenchmarkAgedByDeploys runs a week with 20 deploys a day of 25 pods. Each pod sends each of 100 partitions as many
// batches as that remembers.
func BenchmarkAgedByDeploys(b *testing.B) {
	const partitions, deploysPerDay, pods = 100, 20, 25
	for b.Loop() {
		r, n := startAgedRig(b)
		r.createTopic("orders", partitions, 1)
		var upkeep stopwatch
		before := heapBytes()
		machines := make([]*partition.Machine, partitions)
		for i := range machines {
			machines[i] = partition.New(partition.Config{Topic: 1, Limits: partition.Limits{HotBytes: 1}})
			h := grouptest.New(machines[i])
			h.Cat.Cluster = compat.Latest()
			h.Lead()
			for deploy := range 7 * deploysPerDay {
				for range 24 * 60 / deploysPerDay {
					upkeep.time(func() {
						h.Advance(time.Minute)
						h.Settle()
					})
				}
				for pod := range pods {
					id, _ := model.AnonymousProducer(1, model.Epoch(1+deploy*pods+pod))
					publishAsPod(b, h, id)
				}
			}
		}
		b.ReportMetric(mebibytes(heapBytes()-before), "heap-MiB")
		b.ReportMetric(upkeep.milliseconds(), "upkeep-step-ms")
		for i, m := range machines {
			replaceState(b, n.s.byGroup[firstPartition+model.GroupID(i)].machine, m)
		}
		reportCheckpoints(b, r, n)
	}
}

func publishAsPod(b *testing.B, h *grouptest.Host, id model.ProducerID) {
	const count = 4
	messages := make([]batch.Message, count)
	for i := range model.ProducerMemory {
		v := batch.Encode(messages, batch.Options{Producer: id, Epoch: 1, Sequence: model.Sequence(i * count)})
		if _, err := h.Do(&call.Append{Batch: v}); err != nil {
			b.Fatal(err)
		}
	}
	dropHistory(h)
}

// BenchmarkAgedByOlderClients opens the random names of 14 days with 100,000 clients from before 0.7.0.
func BenchmarkAgedByOlderClients(b *testing.B) {
	for b.Loop() {
		r, n := startAgedRig(b)
		before := heapBytes()
		m := meta.New(*n.s.founding)
		replaceState(b, m, n.s.meta)
		h := grouptest.New(m)
		h.Lead()
		var opening stopwatch
		for i := range uint64(1_400_000) {
			opening.time(func() {
				if _, err := h.Do(&call.OpenProducer{Name: fmt.Sprintf("go-%016x", i*0x9e3779b97f4a7c15)}); err != nil {
					b.Fatal(err)
				}
			})
			dropHistory(h)
		}
		m.Snapshot() // as the checkpoints of these days would have done
		b.ReportMetric(mebibytes(heapBytes()-before), "heap-MiB")
		b.ReportMetric(opening.milliseconds(), "open-step-ms")
		replaceState(b, n.s.meta, m)
		reportCheckpoints(b, r, n)
	}
}

func startAgedRig(b *testing.B) (*rig, *rigNode) {
	r := newRig(b, 1, Limits{})
	r.startAll()
	n := r.nodes["n1"]
	r.until("a leader", n.s.Ready)
	return r, n
}

// dropHistory keeps the test host's log and segments out of the measured heap.
func dropHistory(h *grouptest.Host) {
	h.Log.Entries, h.Applied = nil, 0
	h.Store = grouptest.Store{}
	clear(h.Answers)
}

func replaceState(b *testing.B, to, from group.Machine) {
	if err := to.Restore(from.Snapshot()); err != nil {
		b.Fatal(err)
	}
}

// reportCheckpoints reports the longest step of three checkpoints, and the steps that send and install the largest
// raft snapshot.
func reportCheckpoints(b *testing.B, r *rig, n *rigNode) {
	var checkpoint, sending, installing stopwatch
	for range 3 {
		// Only a journal with something new gets a checkpoint.
		if _, err := r.call("n1", &call.OpenProducerCall{Name: "p"}); err != nil {
			b.Fatal(err)
		}
		for len(n.pending) == 0 {
			r.now = r.now.Add(50 * time.Millisecond)
			checkpoint.time(func() { n.step(Tick{}) })
		}
		n.sync()
		n.manifest()
	}
	largest := n.s.members[0]
	for _, m := range n.s.members {
		if m.stateBytes > largest.stateBytes {
			largest = m
		}
	}
	var snapshot []byte
	sending.time(func() { snapshot = largest.machine.Snapshot() })
	installing.time(func() {
		if err := n.s.BlankMachine(largest.id).Restore(snapshot); err != nil {
			b.Fatal(err)
		}
	})
	b.ReportMetric(mebibytes(len(n.checkpoint)), "checkpoint-MiB")
	b.ReportMetric(checkpoint.milliseconds(), "checkpoint-step-ms")
	b.ReportMetric(sending.milliseconds(), "snapshot-step-ms")
	b.ReportMetric(installing.milliseconds(), "install-step-ms")
}

// stopwatch keeps the longest step. It counts the thread's CPU time, which other load on the machine does not inflate.
type stopwatch struct{ longest time.Duration }

func (s *stopwatch) time(step func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	start := threadTime()
	step()
	s.longest = max(s.longest, threadTime()-start)
}

func threadTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}

func (s *stopwatch) milliseconds() float64 { return s.longest.Seconds() * 1000 }

func heapBytes() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func mebibytes(bytes int) float64 { return float64(bytes) / (1 << 20) }
