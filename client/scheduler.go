package client

import (
	"context"
	"sync"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/session"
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

// job is a run of messages that one goroutine handles in order.
type job struct {
	key orderKey
	ds  []session.Delivery
}

// scheduler distributes jobs among Run's goroutines. Any idle goroutine takes any job
// whose key is free, so a slow message delays only its own key. The subscriber's buffer
// bounds the queues.
type scheduler struct {
	mu      sync.Mutex
	changed sync.Cond
	ready   []job
	blocked map[orderKey][]job // has an entry for each key with a ready or running job
	closed  bool
}

func newScheduler() *scheduler {
	q := &scheduler{blocked: map[orderKey][]job{}}
	q.changed.L = &q.mu
	return q
}

func (q *scheduler) add(j job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting, busy := q.blocked[j.key]; busy {
		q.blocked[j.key] = append(waiting, j)
		return
	}
	if j.key.ordered {
		q.blocked[j.key] = nil
	}
	q.ready = append(q.ready, j)
	q.changed.Signal()
}

// close makes next return false once no job is ready.
func (q *scheduler) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.changed.Broadcast()
}

// next releases the key of the caller's previous job and waits for another job.
func (q *scheduler) next(finished orderKey) (job, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting := q.blocked[finished]; len(waiting) > 0 {
		q.ready = append(q.ready, popJob(&waiting))
		q.blocked[finished] = waiting
	} else {
		delete(q.blocked, finished)
	}
	for len(q.ready) == 0 {
		if q.closed {
			return job{}, false
		}
		q.changed.Wait()
	}
	return popJob(&q.ready), true
}

func popJob(jobs *[]job) job {
	j := (*jobs)[0]
	(*jobs)[0] = job{}
	*jobs = (*jobs)[1:]
	return j
}

// orderKey returns the order that the subscription's mode requires for a message. Batches keep
// the order of whole partitions, because one key's messages are rarely adjacent.
func (c *subscriberConfig) orderKey(d *session.Delivery, batched bool) orderKey {
	switch {
	case c.concurrency <= 1:
		return orderKey{ordered: true} // order of arrival
	case !c.session.Shared, batched && c.session.KeyOrdered:
		return orderKey{ordered: true, partition: d.Partition}
	case c.session.KeyOrdered && len(d.Message.Key) > 0:
		return orderKey{ordered: true, partition: d.Partition, key: string(d.Message.Key)}
	}
	return orderKey{}
}

// schedule moves messages from the session to the scheduler until ctx ends.
func (s *Subscriber) schedule(ctx context.Context, q *scheduler, size int, batched bool) error {
	for {
		ds, err := s.take(ctx, size)
		if len(ds) == 0 || err != nil {
			return err
		}
		for len(ds) > 0 {
			key, n := s.cfg.orderKey(&ds[0], batched), 1
			for (key.ordered || batched) && n < len(ds) && s.cfg.orderKey(&ds[n], batched) == key {
				n++
			}
			q.add(job{key, ds[:n:n]})
			ds = ds[n:]
		}
	}
}
