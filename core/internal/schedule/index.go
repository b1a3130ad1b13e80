package schedule

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// A pass starts passAhead before an unloaded message is due, and loads those due within loadAhead.
	passAhead = model.Wall(30 * time.Second)
	loadAhead = model.Wall(10 * time.Minute)
)

// index is a Releaser's knowledge of the log.
type index struct {
	chunks   []chunk // cover [log start, indexed)
	indexed  model.Offset
	window   window
	unloaded key // no pending message outside the window sorts before it
	pass     *pass

	firstAfterPass key // of the window
	recountAt      model.Mono

	reading     bool // one read runs at a time
	readAt      model.Mono
	turn        int
	readProblem string // why the last read failed, until one succeeds or none is needed
}

// chunk is a range of whole batches. On disk, it is within one segment.
type chunk struct {
	from, to model.Offset
	bytes    int
	live     int // bytes of the records that were pending when it was last read
	earliest key // of those that were not loaded
	ids      idRange
}

// pass reads the chunks that have messages to load.
type pass struct {
	at, end model.Offset
	limit   key  // messages from here on are not loaded
	inside  bool // at is within a chunk that is partly read
	survey  bool // it reads all chunks with live records, to count them
	recount bool // it reads those of them in which a message has finished
	// unseen is set in a search, which reads all chunks. It has the pending messages that were not found yet.
	unseen *outbox.Set

	entered chunk  // the chunk that at is within, as it was before the pass
	failure string // of a read from the object store; the pass then skips the evicted chunks
}

func (r *Releaser) readBytes() int { return r.limits.WindowBytes / 16 }

// chunkAt returns the index of the first chunk that ends after an offset.
func (x *index) chunkAt(o model.Offset) int {
	return sort.Search(len(x.chunks), func(i int) bool { return x.chunks[i].to > o })
}

func (r *Releaser) dropTrimmed() {
	r.chunks = slices.Delete(r.chunks, 0, r.chunkAt(r.log.LogStart()))
	r.gaps = slices.DeleteFunc(r.gaps, func(g gap) bool { return g.from < r.log.LogStart() })
}

// read starts the next read. New records, a pass and a compaction take turns.
func (r *Releaser) read(h group.Host, now model.Wall) {
	if r.reading || r.readSlot.Waiting() || h.Now() < r.readAt {
		return
	}
	for range 3 {
		r.turn++
		switch {
		case r.insideChunk(): // nothing may extend the chunk before the pass has finished it
			r.readPass(h)
		case r.turn%3 == 0 && r.indexed < r.log.Next():
			r.fetch(h, r.indexed, r.log.SegmentEnd(r.indexed), func(records []Record, next model.Offset) {
				r.indexNew(records, next, now)
			})
		case r.turn%3 == 1:
			r.startPass(h, now)
			r.readPass(h)
		case r.turn%3 == 2:
			r.readCopies(h)
			r.retryGap(h)
		}
		if r.reading {
			return
		}
		if r.readSlot.Waiting() {
			r.turn-- // or another kind of read would take every slot that this one waited for
			return
		}
	}
	r.readSlot.Release() // it may have been granted to a read that is no longer needed
	// A trim can remove the records of a failed read. No later read may follow to clear its problem.
	r.readProblem = ""
}

// fetch reads records from the start of [from, to), which are both boundaries of batches.
// It calls then with the records of [from, next), or with none if that is a gap. It does not call it
// if the read fails otherwise or has to wait for a slot.
func (r *Releaser) fetch(h group.Host, from, to model.Offset, then func(records []Record, next model.Offset)) {
	if !r.readSlot.Take(1) {
		return
	}
	r.reading = true
	r.readSince = h.Now()
	req := &call.Read{Offset: from, MaxBytes: uint32(r.readBytes()), MaxMessages: uint32(min(to-from, 1<<20))}
	h.AskThen(r.group, req, func(resp call.Response, failure *model.Error) {
		if r.stopped {
			return
		}
		defer r.log.Wake()
		r.reading = false
		r.readSlot.Release()
		var records []Record
		err := error(failure)
		read, _ := resp.(*call.ReadResult)
		wasSkipped := failure == nil && read.IsGap() // by a recovery
		if wasSkipped {
			err = nil
		} else if failure == nil {
			records, err = RecordsFrom(read.Run, from)
		}
		isGap := failure != nil && failure.Code == model.DataLoss && failure.End > from
		if err != nil && !isGap {
			r.readProblem = "cannot read the scheduled messages: " + err.Error()
			r.readAt = h.Now().Add(retryPause)
			if r.log.LogStart() <= from && from < r.log.LocalStart() {
				r.storeFailed(h.Now(), from)
			}
			return
		}
		r.readProblem = ""
		if from < r.log.LogStart() {
			return // the records were trimmed during the read, and their chunk may be gone
		}
		if wasSkipped {
			then(nil, min(read.Next, to))
			return
		}
		if isGap {
			r.addGap(from, failure)
			then(nil, min(failure.End, to))
			return
		}
		for i := range records {
			records[i].Identify(r.log.Outbox().Open.Contains)
		}
		next := min(from+model.Offset(len(records)), to)
		r.removeGaps(from, next)
		then(records[:next-from], next)
	})
}

// indexNew takes the records at the end of the index.
func (r *Releaser) indexNew(records []Record, next model.Offset, now model.Wall) {
	n := len(r.chunks)
	lastHasRoom := n > 0 && r.chunks[n-1].bytes < r.readBytes()/2
	// No chunk spans two segments, so that a trim removes whole chunks.
	if !lastHasRoom || r.log.StartsSegment(r.indexed) {
		r.chunks = append(r.chunks, chunk{from: r.indexed, earliest: never})
	}
	c := &r.chunks[len(r.chunks)-1]
	r.indexed = next
	c.to = next
	if len(records) == 0 {
		c.bytes++ // the size of a gap is unknown, and a compaction would never remove a chunk without one
	}
	for i := range records {
		c.bytes += records[i].size()
	}
	// A message that sorts after an unloaded one cannot be released before a pass, so it gets no room yet.
	limit := key{due: now + loadAhead}
	limit.lower(r.unloaded)
	r.load(c, records, limit)
}

// load puts a chunk's pending records below a limit into the window, and accounts for the others.
func (r *Releaser) load(c *chunk, records []Record, limit key) {
	open := &r.log.Outbox().Open
	c.ids.stale = c.ids.changed(open)
	wanted := records[:0]
	for _, record := range records {
		if !open.Contains(record.ID) {
			continue
		}
		c.live += record.size()
		c.ids.add(record.ID)
		if record.key().before(limit) {
			wanted = append(wanted, record)
		} else {
			c.earliest.lower(record.key())
		}
	}
	c.ids.open = open.Count(c.ids.from, c.ids.to)
	r.unloaded.lower(c.earliest)
	r.window.add(wanted)
	if len(wanted) > 0 {
		r.joinWindows()
	}
	r.Shrink()
}

// startPass starts a pass if the window needs one and has room to make it worthwhile, or if a count is due.
func (r *Releaser) startPass(h group.Host, now model.Wall) {
	if r.pass != nil || r.cutoff == math.MinInt64 { // the first indexing loads the window too
		return
	}
	if r.startSearch(h, now) {
		return
	}
	releasable, _ := r.window.search(len(r.window.records), r.unloaded)
	bytes := r.window.bytes / max(1, len(r.window.records)) * releasable // an estimate
	unloadedDueSoon := r.unloaded.due <= now+passAhead
	hasRoom := releasable == 0 || (bytes <= r.share()/2 && r.refillable())
	refill := unloadedDueSoon && hasRoom && r.canLoad(r.unloaded)
	survey := r.surveyDue(h)
	recount := r.recountDue(h)
	if refill || survey || recount {
		r.pass = &pass{at: r.log.LogStart(), end: r.indexed, limit: key{due: now + loadAhead}, survey: survey,
			recount: recount}
	}
}

// refillable reports whether the window has moved on since the last pass. A few large messages
// can fill it to less than half.
func (r *Releaser) refillable() bool {
	return r.window.records[0].key() != r.firstAfterPass
}

func (r *Releaser) insideChunk() bool {
	return r.pass != nil && r.pass.inside && r.pass.at > r.log.LogStart()
}

// readPass continues the pass, if there is one.
func (r *Releaser) readPass(h group.Host) {
	p := r.pass
	if p == nil {
		return
	}
	i := r.chunkAt(p.at)
	if !r.insideChunk() {
		p.inside = false // it is still set if a trim removed the chunk
		for i < len(r.chunks) && (r.chunks[i].from < p.at || !r.passWants(&r.chunks[i])) {
			i++
		}
		if i == len(r.chunks) || r.chunks[i].from >= p.end {
			r.endPass()
			return
		}
		p.at = r.chunks[i].from
	}
	r.fetch(h, p.at, r.chunks[i].to, func(records []Record, next model.Offset) {
		c := &r.chunks[r.chunkAt(p.at)]
		if p.at == c.from {
			p.entered = *c
			// load counts the chunk anew, without the messages that have finished since the last read.
			c.live = 0
			c.ids = idRange{}
			c.earliest = never
		}
		p.at = next
		p.inside = p.at < c.to
		p.see(records)
		r.load(c, records, p.limit)
	})
}

func (r *Releaser) passWants(c *chunk) bool {
	p := r.pass
	if p.failure != "" && c.from < r.log.LocalStart() {
		return false
	}
	mustLoad := c.earliest.before(p.limit)
	// On low disks a survey can be due every second, so it skips the chunks whose counts are still right.
	countsAll := p.survey && !r.disksLow()
	mustCount := countsAll || ((p.survey || p.recount) && c.ids.changed(&r.log.Outbox().Open))
	searches := p.unseen != nil
	return searches || mustLoad || (mustCount && c.live > 0)
}

func (r *Releaser) endPass() {
	// Only here can unloaded rise: the pass has recomputed the earliest key of each chunk that it read.
	r.unloaded = never
	for i := range r.chunks {
		r.unloaded.lower(r.chunks[i].earliest)
	}
	if len(r.window.records) > 0 {
		r.firstAfterPass = r.window.records[0].key()
	}
	r.storeProblem = r.pass.failure
	if r.pass.unseen != nil {
		r.endSearch()
	}
	if r.pass.survey && !r.mayHaveLost() {
		r.planCompaction()
	}
	r.pass = nil
	r.log.Wake()
}
