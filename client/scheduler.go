package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// maxJobMessages is the number of messages that Run takes from the session at a time.
const maxJobMessages = 64

// orderKey identifies messages that must be handled one at a time, in order. The zero
// value imposes no order.
type orderKey struct {
	ordered   bool
	partition model.Partition
	key       string
}

// job is a run of messages with one orderKey.
type job struct {
	key orderKey
	ds  []session.Delivery
	due time.Time // when it stops waiting for a fuller batch
}

// task is what a goroutine handles in order: one job, or a batch made of several.
type task struct {
	keys []orderKey // no other goroutine gets their jobs meanwhile
	ds   []session.Delivery
}

// scheduler distributes jobs among Run's goroutines. Any idle goroutine takes any job
// whose key is free, so a slow message delays only its own key. The subscriber's buffer
// bounds the queues.
type scheduler struct {
	batch *batching // nil: each job is a task

	mu      sync.Mutex
	changed sync.Cond
	ready   []job
	blocked map[orderKey][]job         // has an entry for each key with a ready or running job
	delays  map[orderKey]time.Duration // how long a running key stays blocked after its task; see putBack
	closed  bool
}

func newScheduler(batch *batching) *scheduler {
	q := &scheduler{batch: batch, blocked: map[orderKey][]job{}, delays: map[orderKey]time.Duration{}}
	q.changed.L = &q.mu
	return q
}

// add queues jobs together, so that an idle goroutine does not start a batch with only the first.
func (q *scheduler) add(jobs []job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, j := range jobs {
		if waiting, busy := q.blocked[j.key]; busy {
			q.blocked[j.key] = append(waiting, j)
			continue
		}
		if j.key.ordered {
			q.blocked[j.key] = nil
		}
		q.ready = append(q.ready, j)
	}
	q.wakeOne()
}

// wakeOne wakes an idle goroutine if there may be a task. That goroutine wakes the next.
func (q *scheduler) wakeOne() {
	if len(q.ready) > 0 {
		q.changed.Signal()
	}
}

// close makes next return false.
func (q *scheduler) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.changed.Broadcast()
}

// next releases the keys of a finished task, and waits to replace it with another.
func (q *scheduler) next(t *task) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, key := range t.keys {
		q.release(key)
	}
	*t = task{keys: t.keys[:0]}
	for len(t.ds) == 0 {
		switch {
		case q.closed:
			return false
		case len(q.ready) == 0:
			q.changed.Wait()
		case q.batch == nil:
			j := popJob(&q.ready)
			t.keys, t.ds = append(t.keys, j.key), j.ds
		default:
			q.takeBatchOrWait(t)
		}
	}
	q.wakeOne()
	return true
}

// putBack returns messages of a running task to the front of their key's queue. The key then waits for the delay.
func (q *scheduler) putBack(j job, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.blocked[j.key] = slices.Insert(q.blocked[j.key], 0, j)
	if delay > 0 {
		q.delays[j.key] = delay
	}
}

func (q *scheduler) release(key orderKey) {
	if delay, isDelayed := q.delays[key]; isDelayed {
		delete(q.delays, key)
		time.AfterFunc(delay, func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.release(key)
			q.wakeOne()
		})
		return
	}
	waiting := q.blocked[key]
	if len(waiting) == 0 {
		delete(q.blocked, key)
		return
	}
	q.ready = append(q.ready, popJob(&waiting))
	q.blocked[key] = waiting
}

func popJob(jobs *[]job) job {
	j := (*jobs)[0]
	(*jobs)[0] = job{}
	*jobs = (*jobs)[1:]
	return j
}

// orderKey returns the order that the subscription's mode requires for a message. Batches keep
// the order of whole partitions, because one key's messages are rarely adjacent.
func (c *subscriberConfig) orderKey(d *session.Delivery, batch *batching) orderKey {
	switch {
	case batch != nil && batch.isPartial:
		return orderKey{ordered: true, partition: d.Partition}
	case c.concurrency <= 1:
		return orderKey{ordered: true} // order of arrival
	case !c.session.Shared, batch != nil && c.session.KeyOrdered:
		return orderKey{ordered: true, partition: d.Partition}
	case c.session.KeyOrdered && len(d.Message.Key) > 0:
		return orderKey{ordered: true, partition: d.Partition, key: string(d.Message.Key)}
	}
	return orderKey{}
}

// schedule moves messages from the session to the scheduler until ctx ends.
func (s *Subscriber) schedule(ctx context.Context, q *scheduler) error {
	batched, limit := q.batch != nil, maxJobMessages
	if batched {
		limit = 0 // all
	}
	hasOneKey := s.cfg.concurrency <= 1 && (!batched || !q.batch.isPartial)
	var jobs []job
	for {
		ds, err := s.take(ctx, limit)
		if len(ds) == 0 || err != nil {
			return err
		}
		for len(ds) > 0 {
			key, n := s.cfg.orderKey(&ds[0], q.batch), 1
			if hasOneKey {
				n = len(ds)
			}
			for (key.ordered || batched) && n < len(ds) && s.cfg.orderKey(&ds[n], q.batch) == key {
				n++
			}
			j := job{key: key, ds: ds[:n:n]}
			if batched {
				j.due = q.batch.due(j.ds)
			}
			jobs = append(jobs, j)
			ds = ds[n:]
		}
		q.add(jobs)
		clear(jobs)
		jobs = jobs[:0]
	}
}
