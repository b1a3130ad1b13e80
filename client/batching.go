package client

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/internal/session"
)

// batching says how a scheduler joins jobs into the batches of RunBatch.
type batching struct {
	maxMessages int
	wait        time.Duration // see WithBatchWait
	concurrency int
	isPartial   bool         // a batch has one partition, and its handler may leave messages for later; see runPartial
	floor       atomic.Int64 // see session.Consumer.BatchFloor
}

// due returns when messages that arrive now stop waiting. The wait counts from their publication: the broker can hold
// back further messages until these are acked, and a backlog would then wait anew for every few of them.
func (b *batching) due(ds []session.Delivery) time.Time {
	if b.wait == 0 {
		return time.Time{}
	}
	oldest := ds[0].AppendTime
	for i := range ds {
		oldest = min(oldest, ds[i].AppendTime)
	}
	now := time.Now()
	age := max(0, now.Sub(time.Unix(0, int64(oldest)))) // the broker's clock can be ahead
	return now.Add(b.wait - age)
}

// takeBatchOrWait fills an empty task, or waits for a change. A job is ready, and mu is held.
func (q *scheduler) takeBatchOrWait(t *task) {
	delay := q.untilBatch()
	if delay <= 0 {
		q.takeBatch(t)
		return
	}
	timer := time.AfterFunc(delay, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.wakeOne()
	})
	defer timer.Stop()
	q.changed.Wait()
}

// untilBatch returns the time for which the jobs of the free keys may still wait for more.
func (q *scheduler) untilBatch() time.Duration {
	if q.batch.wait == 0 {
		return 0
	}
	count, due := 0, q.ready[0].due
	note := func(j *job) {
		count += len(j.ds)
		if j.due.Before(due) {
			due = j.due
		}
	}
	for i := range q.ready {
		note(&q.ready[i])
		later := q.blocked[q.ready[i].key]
		for k := range later {
			note(&later[k])
		}
		if count >= q.batch.maxMessages {
			return 0
		}
	}
	return time.Until(due)
}

// maxBatchKeys leaves each goroutine its share of the partitions, unless the user has asked for full batches. With a
// goroutine for each partition, a slow batch then delays only its own.
func (q *scheduler) maxBatchKeys() int {
	if q.batch.isPartial {
		return 1
	}
	if q.batch.wait > 0 {
		return len(q.ready)
	}
	return max(1, (len(q.blocked)+q.batch.concurrency-1)/q.batch.concurrency)
}

// batchContents limits what joins a batch.
type batchContents struct{ size, limit, floor int }

func (b *batchContents) allows(d *session.Delivery) bool {
	return b.size < min(b.limit, d.BatchLimit(b.floor))
}

// add returns how many of the first deliveries join the batch.
func (b *batchContents) add(ds []session.Delivery) int {
	for i := range ds {
		if !b.allows(&ds[i]) {
			return i
		}
		b.limit = min(b.limit, ds[i].BatchLimit(b.floor))
		b.size++
	}
	return len(ds)
}

// takeBatch fills an empty task with the jobs of the keys that have been free for longest.
func (q *scheduler) takeBatch(t *task) {
	var parts [][]session.Delivery
	contents := batchContents{limit: q.batch.maxMessages, floor: int(q.batch.floor.Load())}
	take := func(jobs []job) (rest []job) {
		for len(jobs) > 0 && contents.allows(&jobs[0].ds[0]) {
			ds := jobs[0].ds
			n := contents.add(ds)
			parts = append(parts, ds[:n:n])
			jobs[0].ds = ds[n:]
			if n == len(ds) {
				popJob(&jobs)
			}
		}
		return jobs
	}
	if needsOrder := q.ready[0].key.ordered; !needsOrder { // then no job does
		q.ready = take(q.ready)
	}
	maxKeys := q.maxBatchKeys()
	for len(q.ready) > 0 && len(t.keys) < maxKeys && contents.allows(&q.ready[0].ds[0]) {
		first := popJob(&q.ready)
		t.keys = append(t.keys, first.key)
		q.blocked[first.key] = take(slices.Insert(q.blocked[first.key], 0, first))
	}
	t.ds = parts[0]
	if len(parts) > 1 {
		t.ds = slices.Concat(parts...)
	}
}
