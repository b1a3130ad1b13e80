package gateway

import (
	"fmt"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// logShape describes a partition's log. Messages take their payload sizes in turn.
type logShape struct {
	name              string
	batches, perBatch int
	payloads          []int
}

var (
	smallMessages = logShape{"1KB", 2000, 1, []int{1000}}
	mixedMessages = logShape{"mixed", 500, 1, []int{100, 100, 2000, 100, 300, 100, 50_000, 100, 100, 1000, 100}}
	largeBatches  = logShape{"batches", 6, 500, []int{1000}}
)

// pullRig is a gateway that reads from real partitions. Its coordinator grants every partition,
// in rotation, and starts a drained partition over.
type pullRig struct {
	*fake
	logs    []*grouptest.Host
	cursors []model.Offset
	first   int
	workers int // if set, grants end where those of a shared subscription with so many members do

	read, stored, delivered, reads, trips int
}

// newPullRig puts the partitions on this node if local is true. hotBytes is their cache size.
func newPullRig(shape logShape, partitions, hotBytes int, local bool, mode model.Mode) *pullRig {
	r := &pullRig{fake: newFake(nil), cursors: make([]model.Offset, partitions)}
	r.g = New(Config{TryTimeout: 1e9, LeaderWait: 5e9, MaxRequests: 8, ReadBytes: 8 << 20}, r)
	r.subs[0].Settings.Mode, r.topics[0].Partitions = mode, nil
	r.groups = r.groups[:2]
	node := map[bool]model.NodeID{true: "a", false: "b"}[local]
	for p := range partitions {
		id := model.FirstPartitionGroup + model.GroupID(p)
		r.topics[0].Partitions, r.leaders[id] = append(r.topics[0].Partitions, id), node
		r.groups = append(r.groups, &model.Group{ID: id, Replicas: []model.Replica{{ID: 1, Node: node}}})
		h := grouptest.New(partition.New(partition.Config{Topic: 1, Limits: partition.Limits{HotBytes: hotBytes}}))
		h.Cat.PutTopic(r.topics[0])
		h.Lead()
		for i := range shape.batches {
			messages := make([]batch.Message, shape.perBatch)
			for k := range messages {
				messages[k].Payload = make([]byte, shape.payloads[(p+i+k)%len(shape.payloads)])
			}
			v := batch.Encode(messages, batch.Options{})
			v.StampWith(0, 0, batch.StampVerified)
			if _, err := h.Do(&call.Append{Batch: v}); err != nil {
				panic(err)
			}
		}
		r.logs = append(r.logs, h)
	}
	return r
}

func (r *pullRig) machine(p int) *partition.Machine { return r.logs[p].Machine.(*partition.Machine) }

func (r *pullRig) Holds(g model.GroupID, req *call.Read) bool {
	return r.leaders[g] == "a" && r.machine(int(g-model.FirstPartitionGroup)).Holds(req)
}

// pull runs one pull and returns the number of its messages.
func (r *pullRig) pull(count uint32) (messages int) {
	clear(r.replies)
	r.request(1, &call.Pull{Subscription: "orders/audit", Member: "m", MaxMessages: count})
	for ; len(r.asks) > 0; r.trips++ {
		asks := r.asks
		r.asks = nil
		for _, a := range asks {
			r.answer(a, r.serve(a))
		}
	}
	for _, got := range r.replies[1].result.(*call.PullResult).Ranges {
		messages += int(got.To - got.From)
		for _, v := range got.Batches {
			first, end := v.Span(got.From, got.To)
			r.delivered += len(v) * (end - first) / int(v.Count())
		}
	}
	return messages
}

func (r *pullRig) serve(a try) call.Response {
	switch req := a.req.(type) {
	case *call.Grant:
		g := &call.Granted{Member: "m", Generation: 1}
		for i := range r.logs {
			p := (r.first + i) % len(r.logs)
			if r.cursors[p] == r.machine(p).Next() {
				r.cursors[p] = 0
			}
			granted := call.Range{Partition: model.Partition(p), From: r.cursors[p]}
			if r.workers > 0 {
				granted.To = granted.From + model.Offset(int(req.MaxMessages)*(2*r.workers-1))
			}
			g.Ranges = append(g.Ranges, granted)
		}
		r.first++
		return g
	case *call.Deliver:
		d, left := &call.Delivered{Generation: 1}, model.Offset(req.Messages-1)+1
		for _, got := range req.Ranges {
			if got.To = min(got.To, got.From+left); got.From < got.To {
				d.Ranges, r.cursors[got.Partition], left = append(d.Ranges, got), got.To, left-(got.To-got.From)
			}
		}
		return d
	}
	h := r.logs[a.group-model.FirstPartitionGroup]
	ref := h.Call(a.req)
	for _, read := range h.Reads {
		r.stored += len(h.Store.Serve(read))
	}
	h.Settle()
	res := h.Answers[ref].Resp.(*call.ReadResult)
	delete(h.Answers, ref)
	r.read, r.reads = r.read+res.Size(), r.reads+1
	return res
}

// BenchmarkPull reports the bytes that replicas return, and that they read from segments, per
// delivered byte, and the serial round trips of a pull.
func BenchmarkPull(b *testing.B) {
	for _, shape := range []logShape{smallMessages, mixedMessages, largeBatches} {
		for _, place := range []string{"memory", "segments", "remote"} {
			hotBytes := map[string]int{"segments": 1}[place]
			r := newPullRig(shape, 8, hotBytes, place != "remote", model.ModeOrdered)
			for _, workers := range []int{0, 1, 20} {
				name, mode := "ordered", model.ModeOrdered
				if workers > 0 {
					name, mode = fmt.Sprint("shared-", workers), model.ModeShared
				}
				for _, count := range []uint32{1, 10, 100, 1000} {
					b.Run(fmt.Sprintf("%s/%s/%s/%d", shape.name, place, name, count), func(b *testing.B) {
						r.subs[0].Settings.Mode, r.workers = mode, workers
						r.read, r.stored, r.delivered, r.trips = 0, 0, 0, 0
						messages := 0
						for b.Loop() {
							messages += r.pull(count)
						}
						b.ReportMetric(float64(r.read)/float64(r.delivered), "read/B")
						b.ReportMetric(float64(r.stored)/float64(r.delivered), "segment/B")
						b.ReportMetric(float64(r.trips)/float64(b.N), "trips")
						b.ReportMetric(float64(messages)/float64(b.N), "messages")
					})
				}
			}
		}
	}
}
