package client

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

const (
	// callbackPatience is how long a subscriber waits for a callback before it goes on beside it.
	callbackPatience = time.Second
	// maxQueuedCallbacks wait behind one that is slow. Later ones are dropped.
	maxQueuedCallbacks = 10_000
)

// callbackQueue runs a user's callbacks one at a time, so that one that hangs holds up only the others.
type callbackQueue struct {
	mu      sync.Mutex
	queued  []func()
	running bool
	isLate  bool // a caller has stopped waiting, and the queue has not been empty since
}

// call queues f, and waits for it unless the callbacks are slow.
func (q *callbackQueue) call(f func()) {
	done := q.add(f)
	if done == nil {
		return
	}
	patience := time.NewTimer(callbackPatience)
	defer patience.Stop()
	select {
	case <-done:
	case <-patience.C:
		q.mu.Lock()
		defer q.mu.Unlock()
		q.isLate = q.running
	}
}

// add queues f, and returns a channel that is closed after it, or nil if that is not worth waiting for.
func (q *callbackQueue) add(f func()) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queued) >= maxQueuedCallbacks {
		return nil
	}
	done := make(chan struct{})
	q.queued = append(q.queued, func() {
		defer close(done)
		f()
	})
	if !q.running {
		q.running = true
		go q.drain()
	}
	if q.isLate {
		return nil
	}
	return done
}

func (q *callbackQueue) drain() {
	for f := q.next(); f != nil; f = q.next() {
		f()
	}
}

func (q *callbackQueue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queued) == 0 {
		q.queued, q.running, q.isLate = nil, false, false
		return nil
	}
	f := q.queued[0]
	q.queued[0] = nil
	q.queued = q.queued[1:]
	return f
}

// WithPartitionCallbacks reports the partitions of an ordered subscription that this subscriber gains and loses.
// Either function may be nil. They get ascending partitions, and are called one at a time unless one takes more than
// five seconds.
//
// No message of a partition is handled before gained has returned. lost follows the last ack or nack of the partition,
// also when the subscriber stops. The new owner does not wait for it. Subscribe refuses the option in shared mode.
func WithPartitionCallbacks(gained, lost func(partitions []uint32)) SubscriberOption {
	return func(c *subscriberConfig) { c.gained, c.lost = gained, lost }
}

// assignmentCallbacks is the state of WithPartitionCallbacks. Subscriber.mu guards it.
type assignmentCallbacks struct {
	queue    callbackQueue
	isQueued bool
	// The changes that wait for their callback. A partition that is in both was lost first.
	gained, lost map[model.Partition]bool
	gaining      map[model.Partition]int  // the number of gained callbacks that run
	reported     map[model.Partition]bool // the partitions that the user knows as gained
}

// delays reports whether one of the deliveries must wait for the callback of its partition.
func (a *assignmentCallbacks) delays(ds []session.Delivery) bool {
	if len(a.gained)+len(a.gaining) == 0 {
		return false
	}
	isNew := func(d session.Delivery) bool { return a.gained[d.Partition] || a.gaining[d.Partition] > 0 }
	return slices.ContainsFunc(ds, isNew)
}

func (a *assignmentCallbacks) note(change session.AssignmentChange) {
	if a.gained == nil {
		a.gained, a.lost, a.reported = map[model.Partition]bool{}, map[model.Partition]bool{}, map[model.Partition]bool{}
	}
	p := change.Partition
	if change.Gained {
		a.gained[p] = true
		return
	}
	delete(a.gained, p) // no handler has run since that gain
	if a.reported[p] {
		a.lost[p] = true
	}
}

// noteAssignment schedules the callbacks for changes. mu is held.
func (s *Subscriber) noteAssignment(changes []session.AssignmentChange) {
	if len(changes) == 0 || !s.cfg.hasPartitionCallbacks() || s.assignmentEnded {
		return
	}
	a := &s.assignment
	for _, change := range changes {
		a.note(change)
	}
	if !a.isQueued {
		a.isQueued = true
		a.queue.add(s.reportAssignment)
	}
}

func (c *subscriberConfig) hasPartitionCallbacks() bool { return c.gained != nil || c.lost != nil }

func (s *Subscriber) reportAssignment() {
	a := &s.assignment
	s.mu.Lock()
	lost, gained := a.lost, a.gained
	a.lost, a.gained = map[model.Partition]bool{}, map[model.Partition]bool{}
	if a.gaining == nil {
		a.gaining = map[model.Partition]int{}
	}
	for p := range gained {
		a.gaining[p]++
	}
	a.isQueued = false
	maps.DeleteFunc(a.reported, func(p model.Partition, _ bool) bool { return lost[p] })
	maps.Copy(a.reported, gained)
	s.mu.Unlock()

	callPatiently(func() { callWithPartitions(s.cfg.lost, lost) })
	callPatiently(func() {
		callWithPartitions(s.cfg.gained, gained)
		s.mu.Lock()
		defer s.mu.Unlock()
		for p := range gained {
			a.gaining[p]--
		}
		maps.DeleteFunc(a.gaining, func(_ model.Partition, count int) bool { return count == 0 })
		s.broadcast()
	})
}

// callPatiently stops waiting for a partition callback that hangs, so that it does not block other partitions.
func callPatiently(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	patience := time.NewTimer(leavePatience)
	defer patience.Stop()
	select {
	case <-done:
	case <-patience.C:
	}
}

func callWithPartitions(f func([]uint32), set map[model.Partition]bool) {
	if f == nil || len(set) == 0 {
		return
	}
	partitions := make([]uint32, 0, len(set))
	for p := range set {
		partitions = append(partitions, uint32(p))
	}
	slices.Sort(partitions)
	f(partitions)
}

// reportAllLost runs the last callback of a subscriber that stops.
func (s *Subscriber) reportAllLost() {
	if !s.cfg.hasPartitionCallbacks() {
		return
	}
	a := &s.assignment
	s.mu.Lock()
	s.assignmentEnded = true
	clear(a.gained)
	maps.Copy(a.lost, a.reported)
	s.mu.Unlock()

	patience := time.NewTimer(leavePatience)
	defer patience.Stop()
	select {
	case <-a.queue.add(s.reportAssignment):
	case <-patience.C:
	}
}
