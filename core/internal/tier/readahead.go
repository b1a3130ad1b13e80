package tier

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	requestBlocks    = 16  // the largest request, in units of Config.BlockBytes
	readAheadBlocks  = 192 // the largest read-ahead window, in the same units
	readAheadObjects = 48
	readAheadGrowth  = 8  // a stream's window is this many times what it has read
	maxGroupStreams  = 16 // streams that are tracked per partition
	streamLifetime   = 10 * time.Second
)

// stream is a sequence of reads of which each starts within or right after the one before.
type stream struct {
	from, to model.Offset // of the last read
	bytes    int          // read so far
	used     model.Mono
}

type streams struct {
	byGroup  map[model.GroupID][]*stream
	count    int
	expireAt model.Mono
}

func (st *stream) advance(to model.Offset, bytes int) {
	if to > st.to {
		st.to, st.bytes = to, min(st.bytes+bytes, 1<<27)
	}
}

// follow returns the stream that a query continues or starts.
func (s *Service) follow(q *Query) *stream {
	if q.Limit == 0 {
		return &stream{}
	}
	all, now, at := &s.streams, s.Now(), q.From.Offset
	all.expire(now)
	list := all.byGroup[q.Group]
	for _, st := range list {
		if st.from <= at && at <= st.to {
			st.from, st.used = at, now
			return st
		}
	}
	st := &stream{}
	if len(list) < maxGroupStreams {
		all.byGroup[q.Group] = append(list, st)
		all.count++
	} else {
		st = slices.MinFunc(list, func(a, b *stream) int { return cmp.Compare(a.used, b.used) })
	}
	*st = stream{from: at, to: at, used: now}
	return st
}

func (all *streams) expire(now model.Mono) {
	if now < all.expireAt {
		return
	}
	all.expireAt, all.count = now.Add(time.Second), 0
	for _, g := range slices.Sorted(maps.Keys(all.byGroup)) {
		list := slices.DeleteFunc(all.byGroup[g], func(st *stream) bool { return now.Sub(st.used) > streamLifetime })
		all.byGroup[g] = list
		if all.count += len(list); len(list) == 0 {
			delete(all.byGroup, g)
		}
	}
}

// window returns how many bytes to read ahead for a stream. All streams share half of the
// cache, so that they do not evict each other's blocks before those are read.
func (s *Service) window(st *stream) int {
	return min(readAheadGrowth*st.bytes, readAheadBlocks*s.BlockBytes, s.CacheBytes/2/max(s.streams.count, 1))
}

func (s *Service) requestBytes(q *Query, st *stream) int {
	share := s.CacheBytes / 4 / max(s.streams.count, 1)
	return min(max(q.MaxBytes, s.window(st)/4), requestBlocks*s.BlockBytes, share)
}

// readAhead starts the downloads that a stream will need next.
type readAhead struct {
	s              *Service
	q              *Query
	bytes, objects int // left in the window
	request        int // bytes per download
	indexBytes     int // how far beyond the window indexes are read, so that blocks never wait for them
}

func (a *readAhead) walk(refs []Ref) {
	for i := search(refs, a.q.From); i < len(refs) && refs[i].Base < a.q.Limit; i++ {
		if a.bytes <= -a.indexBytes || a.objects <= 0 {
			return
		}
		r := &refs[i]
		a.objects--
		switch e := a.s.indexEntry(a.q.Group, r, true); {
		case e == nil || e.err != nil:
			a.objects = 0
		case e.index == nil:
			a.bytes -= int(min(r.Bytes, uint64(a.bytes+a.indexBytes))) // a later read continues here
		case r.Level > 0:
			a.walk(e.index.refs)
		default:
			a.blocks(r, e.index)
		}
	}
}

func (a *readAhead) blocks(r *Ref, x *index) {
	i := x.search(a.q.From)
	for i < len(x.blocks) && a.bytes > 0 {
		e := a.s.blockEntry(a.q.Group, r, x, i, a.request, true)
		if e == nil {
			a.objects = 0
			return
		}
		a.bytes -= e.size
		i = e.first.block + len(e.blocks)
	}
	if i < len(x.blocks) {
		a.bytes -= sizeOf(x.blocks[i:])
	}
}
