package tier

import (
	"container/list"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	maxDownloads = 32   // at a time, per node
	maxQueued    = 4096 // downloads that wait for memory or for their turn
	entryBytes   = 512  // bookkeeping per entry
	// A read waits for a new download for firstWait, which is well below the gateway's timeout,
	// and for an overdue one for laterWait. It then fails, but the download continues for its
	// retry. A stalled store thus hardly delays a pull that also covers other partitions.
	firstWait = 300 * time.Millisecond
	laterWait = 50 * time.Millisecond
	// errorLifetime is how long a failure is cached, which limits the rate of retries.
	errorLifetime = 200 * time.Millisecond
	// outageRetryAfter spaces the retries of a read while the health check fails too. A consumer can have hundreds.
	outageRetryAfter = time.Second
)

// cacheKey identifies a block of an object.
type cacheKey struct {
	group model.GroupID
	hash  uint64
	block int // indexNumber for the index
}

const indexNumber = -1

func keyOf(g model.GroupID, r *Ref, block int) cacheKey { return cacheKey{g, r.Hash, block} }

// entry is one download: an index, or adjacent blocks. It is queued, then loading, then in the LRU list.
type entry struct {
	first  cacheKey
	ref    Ref
	key    string
	blocks []block
	size   int // charged to the cache from the start of the download

	waiters  []waiter
	deadline model.Mono // for the waiters; after a failure, for the entry

	lru   *list.Element // nil until the download has ended
	data  []byte
	index *index
	err   error
}

type waiter struct {
	done       func(*entry, error)
	background bool // waits without a deadline
}

type cache struct {
	entries      map[cacheKey]*entry
	lru          list.List // least recently used first
	queue        []*entry
	loading      []*entry
	loadingBytes int
	next         model.Mono // the earliest deadline of a waiter
}

// lookup returns the entry that holds or will hold a block, or nil.
func (s *Service) lookup(k cacheKey) *entry {
	e := s.cache.entries[k]
	switch {
	case e == nil || e.lru == nil:
	case e.err != nil && s.Now() >= e.deadline:
		s.evict(e)
		return nil
	default:
		s.cache.lru.MoveToBack(e.lru)
	}
	return e
}

// download requests the blocks from number first on, up to the next one that is cached. It
// returns nil if the queue is full, or if the download is optional and would have to wait.
func (s *Service) download(g model.GroupID, r *Ref, first int, blocks []block, optional bool) *entry {
	c := &s.cache
	n := 1
	for n < len(blocks) && c.entries[keyOf(g, r, first+n)] == nil {
		n++
	}
	size := sizeOf(blocks[:n]) + entryBytes
	if first == indexNumber {
		size += sizeOf(blocks) // the decoded form is larger
	}
	busy := len(c.queue) > 0 || len(c.loading) >= maxDownloads*3/4 || c.loadingBytes+size > s.CacheBytes/2
	if len(c.queue) >= maxQueued || optional && (busy || s.problem != nil) {
		return nil
	}
	e := &entry{first: keyOf(g, r, first), ref: *r, key: r.Key(g), blocks: slices.Clone(blocks[:n]), size: size,
		deadline: s.Now().Add(firstWait)}
	for i := range n {
		c.entries[keyOf(g, r, first+i)] = e
	}
	c.queue = append(c.queue, e)
	s.startDownloads()
	return e
}

func (s *Service) startDownloads() {
	c := &s.cache
	for len(c.queue) > 0 && len(c.loading) < maxDownloads {
		e := c.queue[0]
		if len(c.loading) > 0 && c.loadingBytes+e.size > s.CacheBytes {
			return
		}
		for s.Stats.CacheBytes+e.size > s.CacheBytes && c.lru.Len() > 0 {
			s.evict(c.lru.Front().Value.(*entry))
		}
		c.queue[0], c.queue, c.loading = nil, c.queue[1:], append(c.loading, e)
		c.loadingBytes += e.size
		s.Stats.CacheBytes += e.size
		s.get(e.key, e.blocks, func(data []byte, err error) { s.downloaded(e, data, err) })
	}
}

func (s *Service) downloaded(e *entry, data []byte, err error) {
	c := &s.cache
	c.loading = slices.DeleteFunc(c.loading, func(o *entry) bool { return o == e })
	c.loadingBytes -= e.size
	if err == nil && e.first.block == indexNumber {
		e.index = &index{}
		if err = wire.Decode(data, e.index); err != nil {
			err = fmt.Errorf("object %s: %w", e.key, err)
		} else if !e.index.describes(&e.ref) {
			err = fmt.Errorf("object %s %w: its index does not match its offsets and size", e.key, ErrLost)
		}
		data = nil
	}
	e.data, e.err, e.deadline, e.lru = data, err, s.Now().Add(errorLifetime), c.lru.PushBack(e)
	waiters := e.waiters
	e.waiters = nil
	for _, w := range waiters {
		w.done(e, err)
	}
	s.startDownloads()
}

func (s *Service) evict(e *entry) {
	s.cache.lru.Remove(e.lru)
	s.Stats.CacheBytes -= e.size
	k := e.first
	for range e.blocks {
		delete(s.cache.entries, k)
		k.block++
	}
}

// await calls the waiter when the entry's download has ended or is overdue.
func (s *Service) await(e *entry, w waiter) {
	switch {
	case e == nil:
		w.done(nil, fmt.Errorf("%d downloads are already waiting", maxQueued))
	case e.lru != nil:
		s.Stats.CacheHits++
		w.done(e, e.err)
	default:
		s.Stats.CacheMisses++
		if e.deadline <= s.Now() {
			e.deadline = s.Now().Add(laterWait)
		}
		e.waiters = append(e.waiters, w)
		s.cache.next = min(s.cache.next, e.deadline)
	}
}

// Next returns when Tick has work to do.
func (s *Service) Next() model.Mono { return s.cache.next }

// Tick fails the reads that wait for overdue downloads.
func (s *Service) Tick() {
	c := &s.cache
	if s.Now() < c.next {
		return
	}
	c.next = model.Never
	for _, e := range slices.Concat(c.loading, c.queue) {
		if e.deadline > s.Now() {
			c.next = min(c.next, e.deadline)
			continue
		}
		waiters := e.waiters
		e.waiters = nil
		for _, w := range waiters {
			if w.background {
				e.waiters = append(e.waiters, w)
			} else {
				w.done(nil, fmt.Errorf("object %s is still being downloaded", e.key))
			}
		}
	}
}
