package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	testWindows   = 16 << 10
	testTransfers = 8 << 10
	testReads     = 2
)

var errRefused = model.Errorf(model.Unavailable, "refused")

// node leads the staging logs of several topics. A read or transfer takes one step of 10 ms.
type node struct {
	group.Host
	t      rapid.TB
	now    model.Mono
	limits nodelimit.Scheduling
	topics []*topic
	events []func() // of the next step

	catalog     anyTopic
	timeUnknown bool

	reads, inTransit                     int
	mostReads, mostInTransit, mostLoaded int
}

// topic is a staging log with one message per batch.
type topic struct {
	Log
	n        *node
	r        *Releaser
	batches  []batch.View
	outbox   outbox.State
	wakeAt   model.Mono
	stalled  bool         // its transfers never end
	released []model.Wall // the due times, in the order of release
	due      []model.Wall // by offset
	sent     []call.Outgoing
	refusals int // of the next transfers

	isDiskFull   bool
	diskRefusals int

	start, closedEnd model.Offset
	lost             []model.Offset // reads of them fail
	rolls            []model.Offset // further starts of segments
	tieredEnd        model.Offset
	evictedEnd       model.Offset
	storeReads       int // left until the store fails; negative: no limit
	storeFailures    int
}

func newNode(t rapid.TB, topics int, l Limits) *node {
	n := &node{t: t, now: 1}
	n.limits.Windows.Limit, n.limits.Transfers.Limit, n.limits.Reads.Limit = testWindows, testTransfers, testReads
	for i := range topics {
		log := &topic{n: n, storeReads: -1}
		log.r = NewReleaser(log, &model.Topic{Partitions: []model.GroupID{model.GroupID(i)}}, l, &n.limits)
		n.topics = append(n.topics, log)
	}
	return n
}

func (n *node) Now() model.Mono                 { return n.now }
func (n *node) ClusterTime() (model.Wall, bool) { return model.Wall(n.now), !n.timeUnknown }
func (n *node) Catalog() call.Catalog           { return n.catalog }

func (n *node) AskThen(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	read := req.(*call.Read)
	n.reads++
	n.mostReads = max(n.mostReads, n.reads)
	n.events = append(n.events, func() {
		n.reads--
		log := n.topics[g]
		limit := int(read.MaxMessages)
		if read.Offset < log.evictedEnd {
			if log.storeReads == 0 {
				log.storeFailures++
				then(nil, model.Errorf(model.Unavailable, "the store is down"))
				return
			}
			log.storeReads--
			limit = 1 // a read ends with its object
		}
		var batches []batch.View
		for o := read.Offset; len(batches) < limit && !slices.Contains(log.lost, o); o++ {
			batches = append(batches, log.batches[o])
		}
		if len(batches) == 0 {
			then(nil, &model.Error{Code: model.DataLoss, Reason: model.ReasonObjectLost, End: read.Offset + 1})
			return
		}
		then(&call.ReadResult{Run: slices.Concat(batches...)}, nil)
	})
}

func (n *node) run(d time.Duration) {
	for end := n.now.Add(d); n.now < end; n.now = n.now.Add(10 * time.Millisecond) {
		events := n.events
		n.events = nil
		for _, event := range events {
			event()
			n.check()
		}
		for _, log := range n.topics {
			if log.wakeAt <= n.now {
				log.wakeAt = model.Never
				next := log.r.Advance(n)
				log.wakeAt = min(log.wakeAt, next)
				n.check()
			}
		}
	}
}

func (n *node) check() {
	var report audit.Report
	n.limits.Audit(&report)
	loaded := 0
	for _, log := range n.topics {
		log.r.Audit(&report)
		loaded += log.r.LoadedBytes()
	}
	n.mostLoaded = max(n.mostLoaded, loaded)
	if report.Inconsistent != "" || report.Exceeded != "" {
		n.t.Fatalf("audit: %+v", report)
	}
}

type anyTopic struct {
	call.Catalog
	tiering    model.Tiering
	partitions int // 0: one
}

func (c anyTopic) Tiering() model.Tiering { return c.tiering }

func (anyTopic) Version() uint64 { return 1 }

func (c anyTopic) TopicByID(model.TopicID) (*model.Topic, bool) { return c.Topic("t") }

func (c anyTopic) Topic(string) (*model.Topic, bool) {
	return &model.Topic{Name: model.StagingName("t"), Partitions: make([]model.GroupID, max(1, c.partitions))}, true
}

func (l *topic) LogStart() model.Offset          { return l.start }
func (l *topic) LocalStart() model.Offset        { return max(l.start, l.evictedEnd) }
func (l *topic) CanTrim(o model.Offset) bool     { return o <= l.evictedEnd || l.StartsSegment(o) }
func (l *topic) TieredEnd() model.Offset         { return l.tieredEnd }
func (l *topic) Roll()                           { l.rolls, l.closedEnd = append(l.rolls, l.closedEnd), l.Next() }
func (l *topic) ClosedEnd() model.Offset         { return l.closedEnd }
func (l *topic) Trim(before model.Offset)        { l.start = before }
func (l *topic) Next() model.Offset              { return model.Offset(len(l.batches)) }
func (l *topic) BytesFrom(o model.Offset) uint64 { return uint64(len(slices.Concat(l.batches[o:]...))) }
func (l *topic) Outbox() *outbox.State           { return &l.outbox }
func (l *topic) Wake()                           { l.wakeAt = l.n.now }

func (l *topic) StartsSegment(o model.Offset) bool {
	return o == 0 || o == l.closedEnd || slices.Contains(l.rolls, o)
}

func (l *topic) SegmentEnd(o model.Offset) model.Offset {
	o++
	for o < l.Next() && !l.StartsSegment(o) {
		o++
	}
	return o
}

func (l *topic) Transfer(t *call.Transfer, done func(*model.Error)) {
	if l.stalled {
		return
	}
	if l.refusals > 0 {
		l.refusals--
		done(errRefused)
		return
	}
	if l.isDiskFull {
		l.diskRefusals++
		done(model.Reasoned(model.ResourceExhausted, model.ReasonDiskFull, 0, "no room"))
		return
	}
	l.sent = append(l.sent, t.Batches...)
	n, bytes := l.n, len(t.Batches[0].Batch)
	n.inTransit += bytes
	n.mostInTransit = max(n.mostInTransit, n.inTransit)
	for _, id := range t.Offsets {
		if l.due[id] > model.Wall(n.now) {
			n.t.Errorf("message %d is released early", id)
		}
		l.released = append(l.released, l.due[id])
	}
	l.outbox.Open.Close(t.Offsets)
	if len(t.Offsets) == 0 {
		l.appendCopies(t.Batches[0].Batch)
	}
	l.Wake()
	n.events = append(n.events, func() {
		n.inTransit -= bytes
		done(nil)
	})
}

func (l *topic) appendCopies(v batch.View) {
	messages, err := v.Messages(nil)
	if err != nil {
		l.n.t.Fatal(err)
	}
	for _, m := range messages {
		copied := batch.Encode([]batch.Message{m}, batch.Options{})
		copied.Stamp(l.Next(), 0)
		l.outbox.Open.Close([]model.Offset{l.Next()})
		l.batches, l.due = append(l.batches, copied), append(l.due, m.EventTime)
	}
}

func (l *topic) cancel(ids ...model.Offset) {
	l.outbox.Open.Close(ids)
	l.Wake()
}

func (l *topic) schedule(delay time.Duration, size int) *model.Error {
	m := call.ScheduledMessage{Due: model.Wall(l.n.now.Add(delay))}
	m.Payload = make([]byte, size)
	return l.add(m)
}

func (l *topic) add(m call.ScheduledMessage) *model.Error {
	v := batch.Encode([]batch.Message{Encode(&m)}, batch.Options{})
	if err := l.r.Admit(v, l.Next()); err != nil {
		return err
	}
	v.StampWith(l.Next(), 0, 0)
	l.batches, l.due = append(l.batches, v), append(l.due, m.Due)
	l.Wake()
	return nil
}

func TestTopicsShareTheMemoryOfTheirNode(t *testing.T) {
	// A topic's share is 2 KiB. The last size exceeds it, and all topics together have 20 times the node's memory.
	sizes := []int{10, 300, 900, 3000}
	n := newNode(t, 8, Limits{})
	for _, log := range n.topics {
		for i := range 40 {
			_ = log.schedule(2*time.Second+time.Duration(i*7%40)*20*time.Millisecond, sizes[i%len(sizes)])
		}
		n.run(100 * time.Millisecond) // each new topic takes memory from the earlier ones
	}
	if n.mostLoaded > testWindows || n.mostLoaded < testWindows/2 {
		t.Errorf("before any message was due, the windows held up to %d bytes of %d", n.mostLoaded, testWindows)
	}

	n.run(10 * time.Second)
	for i, log := range n.topics {
		if !slices.Equal(log.released, slices.Sorted(slices.Values(log.due))) {
			t.Errorf("topic %d released %d of %d messages, or not in order", i, len(log.released), len(log.due))
		}
	}
	if n.mostLoaded > testWindows+testTransfers || n.mostInTransit > testTransfers || n.mostReads > testReads {
		t.Errorf("at most %d bytes were loaded and %d in transit, with %d reads", n.mostLoaded, n.mostInTransit, n.mostReads)
	}
	if share := n.limits.Windows.Share(); share != testWindows {
		t.Errorf("without messages, a topic's share is %d", share)
	}
}

func TestATopicThatStallsOrStopsReturnsItsMemory(t *testing.T) {
	for _, stops := range []bool{false, true} {
		n := newNode(t, 2, Limits{})
		stuck, other := n.topics[0], n.topics[1]
		stuck.stalled = true
		_ = stuck.schedule(0, testTransfers)
		_ = other.schedule(200*time.Millisecond, 1000)
		n.run(time.Second)
		if len(other.released) > 0 {
			t.Fatal("the release did not wait for the budget")
		}
		if stops {
			stuck.r.Stop()
			stuck.wakeAt = model.Never
			n.topics = []*topic{other, other} // the index is the raft group
			n.run(100 * time.Millisecond)
		} else {
			n.run(stallAfter + pollEvery)
		}
		if len(other.released) != 1 {
			t.Errorf("stopped %v: the other topic still waits", stops)
		}
	}
}

func TestAReleaseThatDoesNotFitWaitsForSpace(t *testing.T) {
	n := newNode(t, 2, Limits{})
	full, other := n.topics[0], n.topics[1]
	full.isDiskFull = true
	_ = full.schedule(0, testTransfers)
	_ = other.schedule(200*time.Millisecond, 1000)
	n.run(3 * time.Second)
	if problem := full.r.Problem(); !strings.Contains(problem, "wait for disk space: no room") {
		t.Errorf("the problem is %q", problem)
	}
	if full.diskRefusals > 3 || len(other.released) != 1 {
		t.Errorf("%d tries in 3 s, and the other topic released %d messages", full.diskRefusals, len(other.released))
	}
	full.isDiskFull = false
	n.run(2 * pollEvery)
	if problem := full.r.Problem(); problem != "" || len(full.released) != 1 {
		t.Errorf("with space, %d messages were released, and the problem is %q", len(full.released), problem)
	}
}

func TestPendingBytesAreLimited(t *testing.T) {
	n := newNode(t, 1, Limits{PendingBytes: 10_000})
	log := n.topics[0]
	fill := func() (accepted int, err *model.Error) {
		for ; err == nil && accepted < 100; accepted++ {
			err = log.schedule(time.Hour, 1000)
		}
		return accepted - 1, err
	}
	accepted, err := fill()
	if accepted != 8 || err == nil || err.Reason != model.ReasonThrottled {
		t.Fatalf("before indexing: %d messages, then %v", accepted, err)
	}
	n.run(time.Second)
	_ = log.schedule(time.Hour, 500)
	n.run(time.Second)
	if _, err := fill(); err == nil || err.Code != model.ResourceExhausted || err.Retryable() {
		t.Fatalf("at the limit: %v", err)
	}

	log.outbox.Open.Close([]model.Offset{1, 3, 5}) // they were never loaded
	n.run(2 * pollEvery)
	if accepted, _ := fill(); accepted != 3 {
		t.Errorf("%d messages fit after 3 were canceled", accepted)
	}
	log.outbox.Open.CloseBelow(log.Next())
	n.run(2 * pollEvery)
	if bytes := log.r.PendingBytes(); bytes != 0 {
		t.Errorf("%d bytes are pending without a message", bytes)
	}
}
