package compaction

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// Other topics' publishes wait while the journal syncs a chunk, and a job takes a core for one read.
	// Smaller sizes gain little, and cost a larger index and more fetches.
	maxChunkBytes = 256 << 10
	readBytes     = 256 << 10
	// jobBytes bounds the decompressed batches of one job. The first always fits.
	jobBytes = 4 << 20
	// giveUpAfter is how long a failing pass that has written nothing keeps its slot.
	giveUpAfter = 30 * time.Second
)

// pass is one compaction of the log. It has one call, job or proposal in progress at a time.
type pass struct {
	c          *Compactor
	chunkGroup model.GroupID
	retention  time.Duration // of tombstones
	out        *rewriter     // belongs to the job while one runs
	hasSlot    bool

	start, end model.Offset // end follows out.end
	collecting bool
	cursor     model.Offset // the next offset to read
	step       Step         // its chunks are stored
	stepBytes  int
	wrote      bool        // a chunk is stored, or may be
	epoch      model.Epoch // of the chunk that is being stored; 0: none is

	busy     bool
	rolled   bool // the step's chunks are in closed segments
	saved    bool // and in the backup
	proposed bool
	at       model.Mono // of the next operation
	failing  model.Mono // since when calls fail; 0: they do not
}

func newPass(c *Compactor, topic *model.Topic, chunks model.GroupID, end model.Offset) *pass {
	x, start, retention := c.log.Index(), c.log.Start(), topic.Cleanup.Tombstones()
	*c.h.Compactions()++
	return &pass{c: c, chunkGroup: chunks, retention: retention, hasSlot: true, start: start, end: end, collecting: true,
		cursor: max(start, x.End()), step: Step{From: start},
		out: &rewriter{keys: keyMap{base: max(start, x.End()), maxKeys: c.cfg.MaxKeys}, end: end, unpack: c.cfg.Unpack,
			horizon: x.tombstoneHorizon(c.log.Aged(), retention), chunkBytes: min(maxChunkBytes, c.cfg.StepBytes/4),
			maxAge: model.Wall(topic.Retention() / 8), pack: c.cfg.Pack}}
}

func (p *pass) releaseSlot() {
	if !p.hasSlot {
		return
	}
	c := p.c
	if *c.h.Compactions() >= maxPasses { // others may be waiting
		c.retryAt = max(c.retryAt, c.h.Now().Add(yieldFor))
	}
	p.hasSlot = false
	*c.h.Compactions()--
}

func (p *pass) percent() uint32 {
	if p.collecting {
		return 0
	}
	return uint32(100 * float64(min(p.cursor, p.end)-p.start) / float64(max(1, p.end-p.start)))
}

// advance starts the next operation, and returns when to call it again.
func (p *pass) advance() model.Mono {
	switch {
	case p.busy || p.proposed:
		return model.Never
	case p.c.h.Now() < p.at:
		return p.at
	}
	if p.collecting && p.cursor >= p.end {
		p.collecting, p.cursor = false, p.start
	}
	read := !p.collecting && p.cursor >= p.end
	switch {
	case p.stepBytes < p.c.cfg.StepBytes && len(p.out.ready) > 0:
		p.store()
	case p.stepBytes < p.c.cfg.StepBytes && !read:
		p.read()
	case len(p.step.Chunks) == 0: // the messages were deleted
		p.c.endPass()
		return p.c.h.Now().Add(retryAfter)
	default:
		if read && len(p.out.ready) == 0 { // the backup can take seconds
			p.out.keys = keyMap{}
			p.releaseSlot()
		}
		return p.commit()
	}
	return model.Never
}

// call runs then after a success. After a failure, advance repeats the operation.
func (p *pass) call(g model.GroupID, req call.Request, then func(call.Response)) {
	c := p.c
	p.busy = true
	c.h.Call(g, req, func(resp call.Response, err *model.Error) {
		if c.pass != p {
			return
		}
		switch p.busy = false; {
		case err == nil:
			then(resp)
		case err.Reason == model.ReasonOffsetTooOld: // retention was faster
			c.retryAt = c.h.Now().Add(retryAfter)
			c.endPass()
		default:
			p.at, p.failing = c.stall(err.Message), cmp.Or(p.failing, c.h.Now())
			// A pass that has stored chunks goes on, because each new one would leave more of them behind.
			p.wrote = p.wrote || err.Reason == model.ReasonUnknownOutcome
			if !p.wrote && c.h.Now().Sub(p.failing) > giveUpAfter {
				c.retryAt, c.gaveUp = c.h.Now().Add(giveUpAfter), true
				c.endPass()
			}
		}
		c.log.Wake()
	})
}

// charge delays the next operation according to the rate limit.
func (p *pass) charge(bytes int) {
	now := p.c.h.Now()
	p.c.resume()
	p.failing = 0
	p.at = max(p.at, now.Add(-retryAfter/50)).Add(time.Duration(bytes) * time.Second / time.Duration(p.c.cfg.Rate))
}

func (p *pass) read() {
	c, from, out := p.c, p.cursor, p.out
	p.call(c.cfg.Group, &call.Read{Offset: from, MaxBytes: readBytes, Leader: true}, func(resp call.Response) {
		res := resp.(*call.ReadResult)
		views, err := res.Batches()
		if err != nil || len(views) == 0 {
			p.at = c.stall("the log cannot be read")
			return
		}
		n, size := 0, 0
		for ; n < len(views) && (n == 0 || size+views[n].ExpandedSize() <= jobBytes); n++ {
			size += views[n].ExpandedSize()
		}
		views, p.busy = views[:n], true
		p.charge(size)
		first, last := p.sourceAt(from), p.sourceAt(min(views[n-1].Next(), p.end)-1)
		out.firstAged, out.lastAged, out.fromCompressed = first.FirstAged, last.LastAged, first.Compressed
		run := out.rewrite
		if p.collecting {
			run = out.collect
		}
		c.h.Submit(&work.Job{Flow: work.Flow{Topic: c.cfg.Topic}, Bytes: size, Held: res.Size(),
			Run:      func() { run(views, from) },
			Canceled: func() bool { return c.pass != p },
			Done: func() {
				p.busy, p.cursor, p.end = false, views[n-1].Next(), out.end
				c.log.Wake()
			}})
	})
}

// sourceAt returns the chunk with an offset. For an offset in a segment, the result has only its ages.
func (p *pass) sourceAt(o model.Offset) Chunk {
	if x := p.c.log.Index(); o < x.End() {
		chunk, _ := x.At(o)
		return chunk
	}
	aged := p.c.log.AgedAt(o)
	return Chunk{FirstAged: aged, LastAged: aged}
}

// store appends a chunk. A retry gets the position of the first attempt that took effect.
func (p *pass) store() {
	next := p.out.ready[0]
	if p.epoch == 0 {
		p.c.epoch++
		p.epoch = p.c.epoch
	}
	p.call(p.chunkGroup, &call.Append{Batch: next.batch.WithProducer(p.c.producer, p.epoch)}, func(resp call.Response) {
		next.Position = resp.(*call.Appended).Base
		p.step.Chunks, p.stepBytes = append(p.step.Chunks, next.Chunk), p.stepBytes+len(next.batch)
		p.out.ready, p.wrote, p.epoch = slices.Delete(p.out.ready, 0, 1), true, 0
		p.c.progress()
		p.charge(len(next.batch))
	})
}

// commit closes the chunks' segment, so that it is backed up and can be deleted whole, and then proposes the step.
func (p *pass) commit() model.Mono {
	c := p.c
	switch {
	case !p.rolled:
		p.call(p.chunkGroup, &call.RollSegment{}, func(call.Response) { p.rolled = true })
	case !p.saved && tier.SettingsOf(c.h.Catalog()).Enabled():
		p.call(p.chunkGroup, &call.DescribeTier{}, func(resp call.Response) {
			status := resp.(*call.TierStatus)
			if p.saved = status.BackupEnd > p.step.Chunks[len(p.step.Chunks)-1].Position; !p.saved {
				p.at = c.stall(cmp.Or(status.Problem, "waiting for the backup of the compacted messages"))
				p.rolled = false // a failover may have lost the roll
			}
		})
	default:
		if p.step.TombstoneRetention = p.retention; !c.log.Propose(&p.step) {
			p.at = c.stall("replication is behind")
			return p.at
		}
		p.proposed, p.rolled, p.saved, p.stepBytes = true, false, false, 0
	}
	return model.Never
}
