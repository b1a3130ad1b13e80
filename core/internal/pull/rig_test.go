package pull

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	coordinator    model.GroupID = 1
	firstPartition model.GroupID = 100
	latency                      = time.Millisecond // of each call
)

// rig is the node n1, in virtual time. By default its coordinator grants each partition from the last
// delivery on and allows every delivery, and n2 leads all groups and has their only replicas.
type rig struct {
	grouptest.EmptyCatalog
	t       *testing.T
	service Service
	sub     *model.Subscription
	topic   *model.Topic
	logs    [][]batch.View
	cursors []model.Offset
	rand    uint64
	// replicaEnds has the ends of n1's own replicas, if it has any.
	replicaEnds []model.Offset
	// state is the watcher's for all partitions. If it is not Unknown, the watcher knows their ends.
	state watch.State
	// waits has a function for each Watch, which ends it if there are messages.
	waits []func()
	// leaderless is a group that cannot elect a leader.
	leaderless model.GroupID
	// readDelay is added to the latency of each read.
	readDelay time.Duration
	// intercept replaces the outcome of a call, unless it returns neither a response nor an error.
	intercept func(c Call) (call.Response, *model.Error)

	now    model.Mono
	events []*event
	calls  []*event
}

type event struct {
	Call
	at  model.Mono
	run func() // nil once it has run or was withdrawn
}

// newRig returns a rig with a batch of the given number of messages in each partition.
func newRig(t *testing.T, messages ...int) *rig {
	r := &rig{t: t, topic: &model.Topic{ID: 1},
		sub:  &model.Subscription{ID: 1, Topic: 1, Coordinator: coordinator},
		logs: make([][]batch.View, len(messages)), cursors: make([]model.Offset, len(messages))}
	for p, n := range messages {
		r.topic.Partitions = append(r.topic.Partitions, firstPartition+model.GroupID(p))
		if n > 0 {
			r.publish(p, n)
		}
	}
	return r
}

// stored returns a verified batch of messages with a payload size.
func stored(base model.Offset, count, size int, o batch.Options) batch.View {
	v := batch.Encode(slices.Repeat([]batch.Message{{Payload: make([]byte, size)}}, count), o)
	v.StampWith(base, 0, batch.Stamped|batch.StampVerified)
	return v
}

func (r *rig) end(p int) model.Offset {
	if n := len(r.logs[p]); n > 0 {
		return r.logs[p][n-1].Next()
	}
	return 0
}

// publish appends a batch, and wakes the pulls that wait for it.
func (r *rig) publish(p, count int) {
	r.logs[p] = append(r.logs[p], stored(r.end(p), count, 10, batch.Options{}))
	for _, wake := range r.waits {
		wake()
	}
}

func (r *rig) after(d time.Duration, f func()) *event {
	e := &event{at: r.now.Add(d), run: f}
	r.events = append(r.events, e)
	return e
}

// run processes events until none is left.
func (r *rig) run() {
	for steps := 0; len(r.events) > 0; steps++ {
		if steps == 10_000 {
			r.t.Fatal("the pull never ends")
		}
		slices.SortStableFunc(r.events, func(a, b *event) int { return cmp.Compare(a.at, b.at) })
		e := r.events[0]
		r.events = r.events[1:]
		if run := e.run; run != nil {
			r.now = e.at
			e.run = nil
			run()
		}
	}
}

func (r *rig) respond(c Call) (call.Response, *model.Error) {
	if r.intercept != nil {
		if resp, err := r.intercept(c); resp != nil || err != nil {
			return resp, err
		}
	}
	switch req := c.Request.(type) {
	case *call.Grant:
		granted := &call.Granted{Member: "m", Generation: 1}
		for p, cursor := range r.cursors {
			granted.Ranges = append(granted.Ranges, call.Range{Partition: model.Partition(p), From: cursor})
		}
		return granted, nil
	case *call.Read:
		return r.read(int(c.Group-firstPartition), req), nil
	case *call.FollowerRead:
		return r.read(int(c.Group-firstPartition), &req.Read), nil
	case *call.Deliver:
		for _, part := range slices.Concat(req.Skips, req.Ranges) {
			r.cursors[part.Partition] = part.To
		}
		return &call.Delivered{Generation: 1, Delivery: 7, Ranges: req.Ranges, Skipped: req.Skips}, nil
	case *call.WatchGrant:
		return &call.GrantWatched{}, nil
	}
	return &call.Acked{}, nil
}

// read returns at least one batch, and no more than the limits need.
func (r *rig) read(p int, req *call.Read) *call.ReadResult {
	res := &call.ReadResult{Next: req.Offset, HighWatermark: r.end(p)}
	for _, v := range Overlapping(r.logs[p], req.Offset, r.end(p)) {
		enough := req.MaxMessages > 0 && res.Next-req.Offset >= model.Offset(req.MaxMessages)
		if len(res.Run) > 0 && (enough || len(res.Run)+len(v) > int(req.MaxBytes)) {
			break
		}
		res.Run = append(res.Run, v...)
		res.Next = v.Next()
	}
	return res
}

// answer makes the first calls of type T end with an outcome.
func answer[T call.Request](r *rig, times int, resp call.Response, err *model.Error) {
	next := r.intercept
	r.intercept = func(c Call) (call.Response, *model.Error) {
		if _, ok := c.Request.(T); ok && times > 0 {
			times--
			return resp, err
		}
		if next != nil {
			return next(c)
		}
		return nil, nil
	}
}

// failReads makes all reads of a partition fail.
func (r *rig) failReads(p int, err *model.Error) {
	r.intercept = func(c Call) (call.Response, *model.Error) {
		if c.Group == r.topic.Partitions[p] {
			return nil, err
		}
		return nil, nil
	}
}

// sent returns the requests of type T so far.
func sent[T call.Request](r *rig) (requests []T) {
	for _, e := range r.calls {
		if req, ok := e.Request.(T); ok {
			requests = append(requests, req)
		}
	}
	return requests
}

func (r *rig) Version() uint64 { return 1 }

func (r *rig) TopicByID(model.TopicID) (*model.Topic, bool) { return r.topic, true }

func (r *rig) SubscriptionByID(id model.SubscriptionID) (*model.Subscription, bool) {
	return r.sub, id == r.sub.ID
}

// request is the Host of one pull.
type request struct {
	r      *rig
	result *call.PullResult
	err    *model.Error
	ended  bool
	at     time.Duration // of the reply

	timeout *event // of the Watch
}

func (r *rig) start(req call.Pull) *request {
	req.Member = "m"
	req.MaxMessages = cmp.Or(req.MaxMessages, 1000)
	req.MaxBytes = cmp.Or(req.MaxBytes, 1<<20)
	q := &request{r: r}
	r.service.Start(q, &req, r.sub, r.topic)
	return q
}

func (r *rig) pull(req call.Pull) *request {
	q := r.start(req)
	r.run()
	return q
}

// expect compares the outcome with "declined", a part of an error's message, or ranges like "0:[0,2) 1:[0,1)".
func (q *request) expect(want string) {
	t := q.r.t
	t.Helper()
	var got string
	switch {
	case !q.ended:
		t.Fatal("the pull has no response")
	case q.err != nil:
		if want == "" || !strings.Contains(q.err.Message, want) {
			t.Fatalf("the pull failed with %v; want %q", q.err, want)
		}
		return
	case q.result.Declined:
		got = "declined"
	}
	for _, part := range q.result.Ranges {
		got += fmt.Sprintf(" %d:[%d,%d)", part.Partition, part.From, part.To)
		first, last := part.Batches[0], part.Batches[len(part.Batches)-1]
		if first.Base() > part.From || first.Next() <= part.From || last.Base() >= part.To || last.Next() < part.To {
			t.Errorf("the range %v has the batches of [%d, %d)", part.Range, first.Base(), last.Next())
		}
	}
	if got = strings.TrimSpace(got); got != want {
		t.Fatalf("the pull returned %q; want %q", got, want)
	}
}

func (q *request) Now() model.Mono                                 { return q.r.now }
func (q *request) Self() model.NodeID                              { return "n1" }
func (q *request) Rand() uint64                                    { return q.r.rand }
func (q *request) Catalog() call.Catalog                           { return q.r }
func (q *request) Replicates(n model.NodeID, _ model.GroupID) bool { return n == "n2" }
func (q *request) Holds(model.GroupID, *call.Read) bool            { return false }
func (q *request) Leader(model.GroupID) (model.NodeID, bool)       { return "n2", true }
func (q *request) MayLead(g model.GroupID) bool                    { return g != q.r.leaderless }
func (q *request) Usable(model.NodeID) bool                        { return true }
func (q *request) Withdraw(p Pending)                              { p.(*event).run = nil }
func (q *request) After(d time.Duration, f func())                 { q.after(d, f) }
func (q *request) Deadline() model.Mono                            { return model.Never }
func (q *request) LimitWait(d time.Duration) time.Duration         { return d }
func (q *request) Ended() bool                                     { return q.ended }

func (q *request) ReplicaEnd(g model.GroupID) model.Offset {
	if q.r.replicaEnds == nil {
		return 0
	}
	return q.r.replicaEnds[g-firstPartition]
}

func (q *request) Look(g model.GroupID) watch.View {
	if q.r.state == watch.Unknown {
		return watch.View{}
	}
	return watch.View{End: q.r.end(int(g - firstPartition)), State: q.r.state}
}

func (q *request) Watch(positions []watch.Position, wait time.Duration, done func([]int)) {
	timeout := q.after(wait, func() { done(nil) })
	q.timeout = timeout
	wake := func() {
		var ready []int
		for i, at := range positions {
			if q.r.end(int(at.Group-firstPartition)) > at.Offset {
				ready = append(ready, i)
			}
		}
		if len(ready) > 0 && timeout.run != nil {
			timeout.run = nil
			done(ready)
		}
	}
	q.r.waits = append(q.r.waits, wake)
	wake()
}

func (q *request) EndWatch() { q.timeout.run = nil }

func (q *request) Resolve(then func(*model.Subscription, *model.Topic)) { then(q.r.sub, q.r.topic) }

func (q *request) after(d time.Duration, f func()) *event {
	return q.r.after(d, func() {
		if !q.ended {
			f()
		}
	})
}

func (q *request) Send(c Call) Pending {
	r, delay := q.r, c.Delay+latency
	switch req := c.Request.(type) {
	case *call.Read:
		delay += r.readDelay
	case *call.WatchGrant:
		if r.intercept == nil {
			delay += req.Wait
		}
	}
	e := q.after(delay, func() {
		resp, err := r.respond(c)
		c.Done("n2", resp, err)
	})
	e.Call = c
	r.calls = append(r.calls, e)
	return e
}

func (q *request) Submit(j *work.Job) {
	q.after(latency, func() {
		j.Run()
		j.Done()
	})
}

func (q *request) Reply(result call.ClientResult, err *model.Error) {
	if q.ended {
		q.r.t.Error("a pull has two responses")
	}
	q.result, _ = result.(*call.PullResult)
	q.err, q.ended, q.at = err, true, time.Duration(q.r.now)
}
