package tier

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"sort"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// Position selects the first batch that ends after Offset and was appended at Time or later.
type Position struct {
	Offset model.Offset
	Time   model.Wall
}

// AtOffset selects the batch that holds an offset.
func AtOffset(o model.Offset) Position { return Position{o, math.MinInt64} }

// within reports whether the position lies in or before a range with the given end.
func (p Position) within(end model.Offset, lastTime model.Wall) bool {
	return end > p.Offset && lastTime >= p.Time
}

// Query is a read of a Log.
type Query struct {
	Group    model.GroupID
	Log      *Log
	From     Position     // must be in the log
	MaxBytes int          // at least one batch is returned
	Limit    model.Offset // read-ahead ends here; 0: no read-ahead
}

// Read passes a run of verified batches to done, which must not change them.
func (s *Service) Read(q Query, done func([]byte, *model.Error)) {
	st := s.follow(&q)
	s.descend(&q, q.Log.Refs, st, func(data []byte, err error) {
		switch {
		case err == nil:
			done(data, nil)
		case errors.Is(err, ErrLost):
			lost := model.Reasoned(model.DataLoss, model.ReasonObjectLost, 0, "%v", err)
			if at, ok := errors.AsType[*readError](err); ok {
				lost.End = at.end
			}
			done(nil, lost)
		case s.problem != nil:
			outage := Unavailable(s.problem)
			outage.RetryAfter = outageRetryAfter
			done(nil, outage)
		default:
			done(nil, Unavailable(err))
		}
	})
	if window := s.window(st); window > 0 {
		ahead := readAhead{s: s, q: &q, bytes: window, objects: readAheadObjects, indexBytes: 2 * window,
			request: s.requestBytes(&q, st)}
		ahead.walk(q.Log.Refs)
	}
}

// Unavailable converts a temporary failure of the store to an error for clients.
func Unavailable(err error) *model.Error {
	return model.Reasoned(model.Unavailable, model.ReasonObjectStore, laterWait, "read failed: %v", err)
}

// indexEntry returns the cache entry of a Ref's index and starts its download if necessary.
func (s *Service) indexEntry(g model.GroupID, r *Ref, optional bool) *entry {
	if e := s.lookup(keyOf(g, r, indexNumber)); e != nil {
		return e
	}
	return s.download(g, r, indexNumber, []block{r.indexBlock()}, optional)
}

// blockEntry does the same for block i, with a request of up to maxBytes.
func (s *Service) blockEntry(g model.GroupID, r *Ref, x *index, i, maxBytes int, optional bool) *entry {
	if e := s.lookup(keyOf(g, r, i)); e != nil {
		return e
	}
	return s.download(g, r, i, span(x.blocks[i:], maxBytes), optional)
}

func (x *index) search(p Position) int {
	return sort.Search(len(x.blocks), func(i int) bool { return p.within(x.blocks[i].end, x.blocks[i].lastTime) })
}

// readError is the failure of a read in an object or page.
type readError struct {
	error
	end model.Offset // of the object, page or block that could not be read
}

func (e *readError) Unwrap() error { return e.error }

// descend follows pages and the index to the block that holds the query's position.
func (s *Service) descend(q *Query, refs []Ref, st *stream, done func([]byte, error)) {
	r := refs[search(refs, q.From)]
	s.await(s.indexEntry(q.Group, &r, false), waiter{done: func(e *entry, err error) {
		fail := func(end model.Offset, err error) {
			done(nil, &readError{fmt.Errorf("offsets %d to %d: %w", r.Base, r.End-1, err), end})
		}
		if err != nil {
			fail(r.End, err)
			return
		}
		x := e.index
		if search(x.refs, q.From) < len(x.refs) {
			s.descend(q, x.refs, st, done)
			return
		}
		i := x.search(q.From)
		if i == len(x.blocks) {
			fail(r.End, fmt.Errorf("object %s %w: its index ends early", e.key, ErrLost))
			return
		}
		s.await(s.blockEntry(q.Group, &r, x, i, s.requestBytes(q, st), false), waiter{done: func(e *entry, err error) {
			if err != nil {
				fail(x.blocks[i].end, err)
				return
			}
			data, next := selectBatches(e.data[x.blocks[i].from-e.blocks[0].from:], q)
			st.advance(next, len(data))
			if len(data) < len(e.data)/8 {
				data = bytes.Clone(data) // a small response must not keep an evicted download in memory
			}
			done(data, nil)
		}})
	}})
}

// selectBatches returns the part of a run that the query asks for, and the offset after it.
func selectBatches(data []byte, q *Query) (_ []byte, next model.Offset) {
	from, to := 0, 0
	for to < len(data) {
		v, err := batch.ParseHeader(data[to:])
		if err != nil || to > from && to+len(v)-from > q.MaxBytes {
			break
		}
		if to, next = to+len(v), v.Next(); !q.From.within(next, v.AppendTime()) {
			from = to
		}
	}
	return data[from:to:to], next
}

// FindCut passes a cut of the log that is allowed to done or, if there is none, the shortest
// possible cut. It reads a page only if the page cannot be removed as a whole. If a cut is allowed,
// every shorter one must be allowed too.
func (s *Service) FindCut(g model.GroupID, log Log, allowed func(Cut) bool, done func(Cut, error)) {
	var walk func(refs []Ref, before uint64, nextTime model.Wall)
	walk = func(refs []Ref, before uint64, nextTime model.Wall) {
		for ; refs[0].End <= log.Start; refs = refs[1:] {
			before += refs[0].Bytes
		}
		var best Cut
		through := before
		for i, r := range refs {
			through += r.Bytes
			cut := Cut{From: log.Start, To: r.End, Bytes: through - log.Skipped, LastAged: r.LastAged, NextTime: nextTime}
			if i+1 < len(refs) {
				cut.NextTime = refs[i+1].FirstTime
			}
			if i > 0 && !allowed(cut) {
				break
			}
			best = cut
		}
		if allowed(best) || refs[0].Level == 0 {
			done(best, nil)
			return
		}
		s.await(s.indexEntry(g, &refs[0], false), waiter{background: true, done: func(e *entry, err error) {
			if err != nil {
				done(Cut{}, err)
				return
			}
			walk(e.index.refs, before, best.NextTime)
		}})
	}
	walk(log.Refs, 0, 0)
}
