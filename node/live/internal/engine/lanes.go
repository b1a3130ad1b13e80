package engine

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

// workers of each kind of lane.
const (
	segmentWorkers = 4
	readWorkers    = 4
	syncWorkers    = 16 // of what the journal waits for
	// segmentSyncWorkers is large, because concurrent syncs share the disk's flushes. A goroutine for each of a
	// checkpoint's thousands would keep those that read heartbeats from running on a node that is short of CPU time.
	segmentSyncWorkers = 128
)

// Together does works beside each other. Files that are synced so share the disk's flushes.
func Together(works []func() error) error {
	errs := make([]error, len(works))
	var next atomic.Int64
	var all sync.WaitGroup
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(works)); i = next.Add(1) - 1 {
			errs[i] = works[i]()
		}
	}
	for range min(len(works), syncWorkers) - 1 {
		all.Go(work)
	}
	work()
	all.Wait()
	return errors.Join(errs...)
}

// journalLane gathers steps' journal work and hands it over together. The shard bounds that work.
type journalLane struct {
	// held is what the loop queued since its last flush; touched by the loop only.
	held []*node.JournalWork

	mu     sync.Mutex
	items  []*node.JournalWork
	closed bool
	wake   chan struct{} // of capacity 1; has an element while items may be there or closed was set
}

func (j *journalLane) signal() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// flush passes on what was held: the loop calls it after each run of steps, so
// that their writes share a sync even when the disk is idle.
func (j *journalLane) flush() {
	if len(j.held) == 0 {
		return
	}
	j.mu.Lock()
	j.items = append(j.items, j.held...)
	j.mu.Unlock()
	j.signal()
	clear(j.held)
	j.held = j.held[:0]
}

// close lets run end once everything flushed before is done.
func (j *journalLane) close() {
	j.mu.Lock()
	j.closed = true
	j.mu.Unlock()
	j.signal()
}

// run is the lane's goroutine.
func (j *journalLane) run(do func([]*node.JournalWork) func(), post func(func())) {
	var spare []*node.JournalWork
	for range j.wake {
		var closed bool
		if spare, closed = j.turn(spare, do, post); closed {
			return
		}
	}
}

// turn does what is queued, and returns the list to pass to the next turn. spare must be what the
// previous turn returned, empty or not: the lane has the other list.
func (j *journalLane) turn(
	spare []*node.JournalWork, do func([]*node.JournalWork) func(), post func(func()),
) (items []*node.JournalWork, closed bool) {
	j.mu.Lock()
	items, closed, j.items = j.items, j.closed, spare[:0]
	j.mu.Unlock()
	if len(items) > 0 {
		if then := do(items); then != nil {
			post(then)
		}
		clear(items)
	}
	return items, closed
}

// keyed runs work on a pool, in order per group and never two of one group at a time.
type keyed struct {
	*pool
	post  func(func())
	mu    sync.Mutex
	lanes map[model.GroupID][]node.Work // what waits, of the groups that have a turn queued or under way
}

func newKeyed(workers int, post func(func())) *keyed {
	return &keyed{pool: newPool(workers, post), post: post, lanes: map[model.GroupID][]node.Work{}}
}

func (k *keyed) put(group model.GroupID, w node.Work) {
	k.mu.Lock()
	defer k.mu.Unlock()
	waiting, busy := k.lanes[group]
	if k.lanes[group] = append(waiting, w); !busy {
		k.pool.put(func() func() { k.turn(group); return nil })
	}
}

// turn does a group's waiting work. What has come meanwhile queues behind the other groups.
func (k *keyed) turn(group model.GroupID) {
	k.mu.Lock()
	work := k.lanes[group]
	k.lanes[group] = nil
	k.mu.Unlock()
	for _, w := range work {
		if then := w(); then != nil {
			k.post(then)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.lanes[group]) == 0 {
		delete(k.lanes, group)
	} else {
		k.pool.put(func() func() { k.turn(group); return nil }) // even a closed pool runs it: this worker is still there
	}
}

// pool runs work in the order put on a fixed number of workers: with one of
// them, one after the other.
type pool struct {
	mu     sync.Mutex
	ready  sync.Cond
	queue  []node.Work
	closed bool
	done   sync.WaitGroup
}

func newPool(workers int, post func(func())) *pool {
	p := &pool{}
	p.ready.L = &p.mu
	for range workers {
		p.done.Go(func() { p.run(post) })
	}
	return p
}

func (p *pool) put(w node.Work) {
	p.mu.Lock()
	p.queue = append(p.queue, w)
	p.mu.Unlock()
	p.ready.Signal()
}

func (p *pool) run(post func(func())) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		for len(p.queue) == 0 {
			if p.closed {
				return
			}
			p.ready.Wait()
		}
		w := p.queue[0]
		p.queue[0] = nil
		if p.queue = p.queue[1:]; len(p.queue) == 0 {
			p.queue = nil
		}
		p.mu.Unlock()
		if then := w(); then != nil {
			post(then)
		}
		p.mu.Lock()
	}
}

// close waits until everything queued is done. Nothing may be put any more.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.ready.Broadcast()
	p.done.Wait()
}

// ComputeWorkers is the number of goroutines that run the core's Compute effects.
var ComputeWorkers = min(max(runtime.GOMAXPROCS(0), 2), 16)
