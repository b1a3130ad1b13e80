package kafkaapi

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// slowReadAfter is how long a read may delay the other partitions of its fetch.
	slowReadAfter = 100 * time.Millisecond
	// slowReadLifetime is how long after its start a read is forgotten, with its result and the fact that it was slow.
	// The gateway gives up on it after half of that at the latest.
	slowReadLifetime = time.Minute
	// slowReadBytes is charged for a running read's goroutine and call.
	slowReadBytes = 16 << 10
	// maxSlowReads bounds a connection's running reads. Those beyond maxParallel also need spare memory.
	maxSlowReads = 1024
	// maxStoreRetries bounds a connection's running reads that repeat one which the object store has failed. The gateway
	// tries each many times, so hundreds would overload the node and the store for as long as an outage lasts.
	maxStoreRetries = 4
)

// slowReads runs the reads of a connection's slow partitions in the background. A read outlives the fetch that
// started it, and a later fetch takes its result. A slow partition thus makes progress without delaying another.
//
// A running read reserves nothing for its records, because hundreds may wait for a store that hangs. Records that do
// not fit when they arrive are discarded, and the next fetch waits for memory as usual.
type slowReads struct {
	finished chan struct{} // has a value after a read has ended

	mu         sync.Mutex
	partitions map[slowKey]*slowRead // the latest read of each slow partition
	running    int
	retrying   int // of the running reads; see maxStoreRetries
	keptBytes  int // of the results that no fetch has taken
}

type slowKey struct {
	topic     model.TopicID
	partition model.Partition
}

type slowReadState uint8

const (
	slowReadIdle slowReadState = iota // it has not started, or its result is gone
	slowReadRunning
	slowReadFinished
)

// slowRead is one read of a slow partition. The mutex of slowReads guards it.
type slowRead struct {
	state       slowReadState
	asked       readRange
	started     time.Time
	result      readResult
	wasSlow     bool   // false: the partition has recovered
	storeFailed bool   // the read has ended with an error of the object store
	release     func() // the memory of result
	cancel      func()
}

func newSlowReads() *slowReads {
	return &slowReads{finished: make(chan struct{}, 1)}
}

func (p *fetchPartition) slowKey() slowKey { return slowKey{p.topic.id, p.number} }

// take returns the result of a read that has ended. isSlow is false if the caller should read the partition itself.
// The result's memory passes to r.
func (s *slowReads) take(r *request, p *fetchPartition) (result *readResult, isSlow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	read := s.partitions[p.slowKey()]
	if read == nil || read.state == slowReadIdle {
		return nil, read != nil
	}
	wanted := r.rangeOf(p, p.limit-p.size)
	isStale := read.asked.offset != wanted.offset || read.asked.zstd != wanted.zstd ||
		(p.size == 0 && read.asked.limit > wanted.limit)
	if isStale { // for example after a seek, to records that may be local
		s.forget(p.slowKey(), read)
		return nil, false
	}
	if read.state == slowReadRunning {
		return nil, true
	}
	result = new(read.result)
	r.hold(read.release)
	s.keptBytes -= len(result.records)
	read.state = slowReadIdle
	read.result = readResult{}
	read.release = nil
	if !read.wasSlow {
		s.forget(p.slowKey(), read)
	}
	return result, true
}

// start begins the reads that are not under way yet, as far as the limits allow. They share room bytes of records.
func (s *slowReads) start(r *request, partitions []*fetchPartition, room int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var waiting []*fetchPartition
	lastStart := map[*fetchPartition]time.Time{}
	for _, p := range partitions {
		switch read := s.partitions[p.slowKey()]; {
		case read == nil:
			waiting = append(waiting, p)
		case read.state == slowReadIdle:
			waiting = append(waiting, p)
			lastStart[p] = read.started
		}
	}
	// If not all can start, they take turns. Among new ones, those near their end are the least likely to be evicted.
	slices.SortStableFunc(waiting, func(a, b *fetchPartition) int {
		return cmp.Or(lastStart[a].Compare(lastStart[b]), cmp.Compare(a.lag(), b.lag()))
	})
	for _, p := range waiting {
		if !s.canStart(r) {
			return
		}
		previous := s.partitions[p.slowKey()]
		isRetry := previous != nil && previous.storeFailed && previous.asked.offset == p.next
		if isRetry && s.retrying >= maxStoreRetries {
			continue
		}
		share := min(p.limit-p.size, room/len(partitions))
		s.run(r, p, r.rangeOf(p, share), room, isRetry)
	}
}

// canStart leaves half of the response budget to the partitions that are not slow.
func (s *slowReads) canStart(r *request) bool {
	if s.running < maxParallel {
		return true
	}
	budget := r.server.node.Control.Responses
	return s.running < maxSlowReads && budget.Room(engine.ClientOf(r.ctx)) > int64(budget.Largest()/2)
}

// mark remembers that a partition is slow, even if its read cannot start yet.
func (s *slowReads) mark(r *request, p *fetchPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replace(r, p.slowKey())
}

// replace gives a partition a new, idle read. It is forgotten when the returned context ends, which it does at the
// latest with the connection or its login. The caller holds mu.
func (s *slowReads) replace(r *request, key slowKey) (*slowRead, context.Context) {
	if old := s.partitions[key]; old != nil {
		s.forget(key, old)
	}
	if s.partitions == nil {
		s.partitions = map[slowKey]*slowRead{}
	}
	ctx, cancel := context.WithCancel(r.ctx)
	read := &slowRead{started: time.Now(), cancel: cancel}
	s.partitions[key] = read
	timer := time.AfterFunc(slowReadLifetime, cancel)
	context.AfterFunc(ctx, func() {
		timer.Stop()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.forget(key, read)
	})
	return read, ctx
}

// forget cancels a read and frees its result. The caller holds mu.
func (s *slowReads) forget(key slowKey, read *slowRead) {
	if s.partitions[key] != read {
		return
	}
	delete(s.partitions, key)
	read.cancel()
	if read.state == slowReadFinished {
		s.keptBytes -= len(read.result.records)
		read.release()
	}
}

// run starts a read. Its result is kept if the connection's results then have at most room bytes. The caller holds mu.
func (s *slowReads) run(r *request, p *fetchPartition, asked readRange, room int, isRetry bool) {
	key := p.slowKey()
	read, ctx := s.replace(r, key)
	read.state, read.asked = slowReadRunning, asked
	background := r.withContext(ctx)
	reader := background.newPartitionReader(p, asked)
	overhead := r.server.node.Control.Responses.Hold(engine.ClientOf(ctx))
	overhead.Force(slowReadBytes)
	s.running++
	if isRetry {
		s.retrying++
	}
	r.server.workers.start(func() {
		result := reader.readUnreserved()
		overhead.Release()

		s.mu.Lock()
		defer s.mu.Unlock()
		s.running--
		if isRetry {
			s.retrying--
		}
		fits := s.keptBytes == 0 || s.keptBytes+len(result.records) <= room
		lacksRoom := result.isThrottled() || (result.err == nil && !fits)
		if ctx.Err() != nil || lacksRoom {
			s.forget(key, read)
			background.release()
		} else {
			read.state = slowReadFinished
			read.result = result
			read.release = background.release
			read.wasSlow = result.loadTime >= slowReadAfter
			read.storeFailed = result.err != nil && result.err.Reason == model.ReasonObjectStore
			s.keptBytes += len(result.records)
		}
		select {
		case s.finished <- struct{}{}:
		default:
		}
	})
}

// untilFinished returns a child of ctx that ends when a read does. The caller calls stop before it takes results.
func (s *slowReads) untilFinished(ctx context.Context) (child context.Context, stop func()) {
	child, cancel := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		select {
		case <-s.finished:
			cancel()
		case <-child.Done():
		}
	}()
	return child, func() {
		cancel()
		<-stopped // it could otherwise consume the signal of a later read
	}
}
