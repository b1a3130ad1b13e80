package compaction

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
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

// passState is the stage of a pass. The states from rewriting on repeat for each step.
//
//	collecting -> rewriting -> rolling -> rolled -> backedUp -> proposed -> rewriting ...
//
// While the backup lacks a chunk, rolled returns to rolling. Without an object store, it leads to proposed.
type passState uint8

const (
	collecting passState = iota // reading the keys that are not compacted yet
	rewriting                   // reading the log from its start, and storing the step's chunks
	rolling                     // the step is complete, but its chunks may be in an open segment
	rolled                      // the step's chunks are in closed segments
	backedUp                    // the backup has the step's chunks
	proposed                    // raft has taken the step, and Compactor.Applied follows
)

// pass is one compaction of the log. It has one call, job or proposal in progress at a time.
type pass struct {
	c          *Compactor
	chunkGroup model.GroupID
	retention  time.Duration // of tombstones
	out        *rewriter     // belongs to the job while one runs
	hasSlot    bool          // it counts toward maxPasses

	state      passState
	start, end model.Offset // end follows out.end
	cursor     model.Offset // the next offset to read
	step       Step         // its chunks are stored
	stepBytes  int
	wrote      bool        // a chunk is stored, or may be
	epoch      model.Epoch // of the chunk that is being stored; 0: none is

	sourceBytes uint64 // the stored size of what it replaces, at most
	committed   bool   // a step was applied

	busy    bool       // a call or job is in progress
	at      model.Mono // of the next operation
	failing model.Mono // since when calls fail; 0: they do not
}

func newPass(c *Compactor, topic *model.Topic, chunks model.GroupID, end model.Offset) *pass {
	x := c.log.Index()
	start := c.log.Start()
	retention := topic.Cleanup.Tombstones()
	// Below x.End() no message replaces another, so only later ones can replace any.
	firstNew := max(start, x.End())
	out := &rewriter{
		keys:    keyMap{base: firstNew, maxKeys: c.cfg.MaxKeys},
		end:     end,
		horizon: x.tombstoneHorizon(c.log.Aged(), retention),
		maxAge:  model.Wall(topic.Retention() / 8),
		unpack:  c.cfg.Unpack,
		pack:    c.cfg.Pack,
	}
	*c.h.Compactions()++
	return &pass{c: c, chunkGroup: chunks, retention: retention, out: out, hasSlot: true,
		state: collecting, start: start, end: end, cursor: firstNew, step: Step{From: start}}
}

func (p *pass) releaseSlot() {
	if !p.hasSlot {
		return
	}
	c := p.c
	// Others may be waiting. Without a pause, a partition that is due again would take its slot back before they poll.
	if *c.h.Compactions() >= maxPasses {
		c.retryAt = max(c.retryAt, c.h.Now().Add(yieldFor))
	}
	p.hasSlot = false
	*c.h.Compactions()--
}

func (p *pass) percent() uint32 {
	if p.state == collecting {
		return 0
	}
	done := min(p.cursor, p.end) - p.start // the last batch that was read can reach beyond the end
	total := max(1, p.end-p.start)
	return uint32(100 * float64(done) / float64(total))
}

// advance starts the next operation, and returns when to call it again.
func (p *pass) advance() model.Mono {
	c := p.c
	if p.busy || p.state == proposed {
		return model.Never
	}
	if c.h.Now() < p.at {
		return p.at
	}
	if p.state == collecting && p.cursor >= p.end {
		if c.disksFull && !c.deferred && p.out.mostlyLive() {
			// Its chunks could take the last space, which another partition needs to free much more.
			c.deferred = true
			c.retryAt = c.h.Now().Add(giveUpAfter)
			c.endPass()
			c.stall("the disks are full, and partitions with more replaced messages go first")
			return c.retryAt
		}
		p.state = rewriting
		p.cursor = p.start
	}
	if p.state != collecting && p.state != rewriting {
		return p.commit()
	}

	stepHasRoom := p.stepBytes < c.cfg.StepBytes
	allRead := p.cursor >= p.end
	allStored := len(p.out.ready) == 0
	switch {
	case stepHasRoom && !allStored: // storing before reading keeps few chunks in memory
		p.store()
		return model.Never
	case stepHasRoom && !allRead:
		p.read()
		return model.Never
	case len(p.step.Chunks) == 0: // the messages were deleted
		c.endPass()
		return c.h.Now().Add(retryAfter)
	}
	if allRead && allStored {
		// This is the last step. The backup can take seconds, and the wait needs neither the keys nor the slot.
		p.out.keys = keyMap{}
		p.releaseSlot()
	}
	p.state = rolling
	return p.commit()
}

// call runs then after a success. After a failure, advance repeats the operation.
func (p *pass) call(g model.GroupID, req call.Request, then func(call.Response)) {
	c := p.c
	p.busy = true
	c.h.AskThen(g, req, func(resp call.Response, err *model.Error) {
		if c.pass != p {
			return // the pass ended during the call
		}
		p.busy = false
		switch {
		case err == nil:
			then(resp)
		case err.Reason == model.ReasonOffsetTooOld: // retention was faster
			c.retryAt = c.h.Now().Add(retryAfter)
			c.endPass()
		default:
			p.at = c.stall(err.Message)
			p.failing = cmp.Or(p.failing, c.h.Now())
			if err.Reason == model.ReasonUnknownOutcome {
				p.wrote = true
			}
			noSpace := err.Reason == model.ReasonDiskFull
			if noSpace && len(p.step.Chunks) > 0 {
				p.stepBytes = c.cfg.StepBytes // ends the step, which frees the segments that it replaces
			}
			// A pass that has stored chunks goes on, because each new pass would leave more of them behind.
			// On a full disk it has committed them, and must not keep the slot from a pass that can free space.
			mayEnd := !p.wrote || (noSpace && len(p.step.Chunks) == 0)
			if mayEnd && c.h.Now().Sub(p.failing) > giveUpAfter {
				c.retryAt = c.h.Now().Add(giveUpAfter)
				c.gaveUp = true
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
	// The time that the operation took counts toward its delay, but only a little, so that a pause allows no burst.
	since := max(p.at, now.Add(-retryAfter/50))
	delay := time.Duration(bytes) * time.Second / time.Duration(p.c.cfg.Rate)
	p.at = since.Add(delay)
}

func (p *pass) read() {
	c, from, out := p.c, p.cursor, p.out
	p.call(c.cfg.Group, &call.Read{Offset: from, MaxBytes: readBytes, Leader: true}, func(resp call.Response) {
		res := resp.(*call.ReadResult)
		if res.IsGap() {
			p.skipGap(res.Next)
			return
		}
		views, err := res.Batches()
		if err != nil || len(views) == 0 {
			p.at = c.stall("the log cannot be read")
			return
		}
		views, size := limitToJob(views)
		next := views[len(views)-1].Next()
		p.charge(size)

		first := p.sourceAt(from)
		last := p.sourceAt(min(next, p.end) - 1)
		out.firstAged = first.FirstAged
		out.lastAged = last.LastAged
		out.fromCompressed = first.Compressed
		out.chunkBytes = c.chunkBytes()
		run := out.rewrite
		if p.state == collecting {
			run = out.collect
		}
		p.busy = true
		c.h.Submit(&work.Job{Flow: work.Flow{Topic: c.cfg.Topic}, Bytes: size, Held: res.Size(),
			Run:      func() { run(views, from) },
			Canceled: func() bool { return c.pass != p },
			Done: func() {
				p.busy = false
				p.cursor = next
				p.end = out.end // a full key map lowers it
				c.log.Wake()
			}})
	})
}

// skipGap moves the cursor over the offsets that a recovery has skipped.
func (p *pass) skipGap(end model.Offset) {
	out := p.out
	switch {
	case p.state == rewriting: // the pass may end with the gap
		p.busy = true
		p.c.h.Submit(&work.Job{Flow: work.Flow{Topic: p.c.cfg.Topic}, Bytes: len(out.payload), Run: out.flush,
			Canceled: func() bool { return p.c.pass != p },
			Done: func() {
				p.busy = false
				p.cursor = end
				p.c.log.Wake()
			}})
		return
	case out.keys.keys == 0:
		out.keys.base = end
	default:
		// The key map cannot span the gap, so the next pass takes the messages after it.
		out.end = p.cursor
		p.end = p.cursor
		return
	}
	p.cursor = end
}

// limitToJob returns the first batches that fit into jobBytes, but at least one, and their decompressed size.
func limitToJob(views []batch.View) ([]batch.View, int) {
	size := 0
	for i, v := range views {
		if i > 0 && size+v.ExpandedSize() > jobBytes {
			return views[:i], size
		}
		size += v.ExpandedSize()
	}
	return views, size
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
	// An append that timed out may have taken effect. The retry keeps its epoch, so that it stores no second copy.
	if p.epoch == 0 {
		p.c.epoch++
		p.epoch = p.c.epoch
	}
	p.call(p.chunkGroup, &call.Append{Batch: next.batch.WithProducer(p.c.producer, p.epoch)}, func(resp call.Response) {
		next.Position = resp.(*call.Appended).Base
		p.step.Chunks = append(p.step.Chunks, next.Chunk)
		p.stepBytes += len(next.batch)
		p.out.ready = slices.Delete(p.out.ready, 0, 1)
		p.wrote = true
		p.epoch = 0
		p.c.progress()
		p.charge(len(next.batch))
	})
}

// commit closes the chunks' segment, so that it is backed up and can be deleted whole, and then proposes the step.
func (p *pass) commit() model.Mono {
	c := p.c
	switch {
	case p.state == rolling:
		p.call(p.chunkGroup, &call.RollSegment{}, func(call.Response) { p.state = rolled })
	case p.state == rolled && c.awaitsCatalogBackup():
		// A restore finds the chunks only if the saved catalog has their topic.
		p.call(model.MetaGroup, &call.DescribeTier{}, func(resp call.Response) {
			c.chunkTopicSaved = model.GroupID(resp.(*call.TierStatus).BackupEnd) > p.chunkGroup
			if !c.chunkTopicSaved {
				p.at = c.stall("waiting for the backup of the topic's settings")
			}
		})
	case p.state == rolled && tier.SettingsOf(c.h.Catalog()).Enabled():
		// A restore would lose messages if the backup's index listed a chunk that the backup lacks.
		p.call(p.chunkGroup, &call.DescribeTier{}, func(resp call.Response) {
			status := resp.(*call.TierStatus)
			if status.BackupEnd > p.step.lastChunk().Position {
				p.state = backedUp
				return
			}
			p.at = c.stall(cmp.Or(status.Problem, "waiting for the backup of the compacted messages"))
			p.state = rolling // a failover may have lost the roll
		})
	default:
		p.step.TombstoneRetention = p.retention
		p.step.LeavesUnmarked = true
		accepted := c.log.Propose(&p.step)
		if !accepted {
			p.at = c.stall("replication is behind")
			return p.at
		}
		p.state = proposed
		p.stepBytes = 0
	}
	return model.Never
}
