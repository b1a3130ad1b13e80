package compaction

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// maxPasses is how many passes a node runs at a time.
	maxPasses = 2
	// retryAfter follows a failure, and separates the polls for a slot or the backup.
	retryAfter = 500 * time.Millisecond
	// yieldFor is how long a partition leaves its slot to others. All that wait poll within it.
	yieldFor = 2 * retryAfter
	// maxIdle is the longest time between two checks whether a pass is due.
	maxIdle = time.Minute
)

// Config is one partition's.
type Config struct {
	Group     model.GroupID
	Topic     model.TopicID
	Partition model.Partition
	Unpack    batch.Unpack
	Pack      func(dst, raw []byte) []byte // compresses chunks as batch.Zstd; may be nil
	StepBytes int                          // of the chunks that one raft entry commits
	MaxKeys   int                          // of a pass; 0: 3,145,728, which take 64 MiB
	Rate      int                          // bytes per second that a pass reads and writes; 0: 32 MiB
	FreeLow   uint64                       // bytes of free space below which a disk is low
}

// Backlog is the closed segments that are not compacted yet.
type Backlog struct {
	End   model.Offset
	Bytes uint64
	Age   time.Duration // of the oldest message
	Err   error         // why more segments may be old enough than are counted
}

// Log is a partition at its leader.
type Log interface {
	Index() *Index
	Start() model.Offset
	// Aged returns what the age clock would show at an entry proposed now.
	Aged() model.Wall
	// Time returns the time of such an entry.
	Time() model.Wall
	// Backlog returns the segments that are at least minAge old and end at or below limit.
	Backlog(minAge time.Duration, limit model.Offset) Backlog
	// AgedAt returns the age clock at the end of the segment with an offset that is not compacted.
	AgedAt(o model.Offset) model.Wall
	// Propose reports whether raft took the step. If so, Compactor.Applied follows.
	Propose(s *Step) bool
	// ProposeMark reports whether raft took the mark.
	ProposeMark(m Mark) bool
	// Wake asks for a call of Compactor.Advance.
	Wake()
}

// Compactor compacts one partition during one leadership.
type Compactor struct {
	cfg     Config
	h       group.Host
	log     Log
	pass    *pass
	stopped bool

	// Chunks are appended idempotently. Each has an epoch of its own, which also fences late copies of earlier ones.
	producer model.ProducerID // random, because an earlier leader may still be appending
	epoch    model.Epoch

	waitingSince model.Mono // since when a pass is due and makes no progress; 0: none is
	problem      string     // why
	retryAt      model.Mono // no pass starts earlier
	gaveUp       bool       // a pass failed, and no later one has written anything

	disksFull bool // low disks stop the partition's publishes
	deferred  bool // a pass that would free little has let others use the remaining space first

	chunkTopicSaved bool // the backup of the catalog is known to have the chunk topic

	proposedMark model.Offset // the end of the last one

	growth growth

	// The first chunk that a read has found to be lost:
	lost struct {
		chunk   Chunk
		since   model.Mono
		problem string
	}

	// Deletion of unused chunks:
	deleted  model.Offset // the position below which it is done
	deleting struct {
		below   model.Offset
		applied uint64 // the backup must have reached this index
		asked   bool
		at      model.Mono
		failure failure
	}

	// Eviction of the chunks with old messages:
	evicting struct {
		below   model.Offset // the position that their leader was told last
		asked   bool
		at      model.Mono
		failure failure
	}
}

// New returns a compactor that does nothing until Advance is called.
func New(cfg Config, h group.Host, log Log) *Compactor {
	cfg.MaxKeys = cmp.Or(cfg.MaxKeys, 3<<20)
	cfg.Rate = cmp.Or(cfg.Rate, 32<<20)
	return &Compactor{cfg: cfg, h: h, log: log, producer: model.ProducerID(h.Rand() | 1)}
}

// SetDisksFull says whether low disks stop the partition's publishes, and reports whether that is a change.
func (c *Compactor) SetDisksFull(full bool) bool {
	if full == c.disksFull {
		return false
	}
	c.disksFull = full
	c.deferred = false
	return true
}

// chunkBytes returns the size limit of the next chunks. A single message can exceed it.
func (c *Compactor) chunkBytes() int {
	limit := min(maxChunkBytes, c.cfg.StepBytes/4)
	if !c.disksFull {
		return limit
	}
	// Publishes can leave as little as a quarter of FreeLow, and a chunk needs three times its size while it is written.
	return int(min(uint64(limit), c.cfg.FreeLow/32))
}

// Stop ends the work for good.
func (c *Compactor) Stop() {
	c.stopped = true
	c.endPass()
}

func (c *Compactor) endPass() {
	if c.pass != nil {
		c.pass.releaseSlot()
		c.pass = nil
	}
}

// Advance starts the work that is due, and returns when to call it again.
func (c *Compactor) Advance() model.Mono {
	catalog, now := c.h.Catalog(), c.h.Now()
	topic, ok := catalog.TopicByID(c.cfg.Topic)
	chunks, hasChunks := model.ChunkGroup(catalog, c.cfg.Topic, c.cfg.Partition)
	// An append during a restore would keep the chunks' partition from being restored.
	if !ok || !hasChunks || tier.SettingsOf(catalog).Restoring {
		c.endPass()
		return model.Never
	}
	next := min(c.markCompacted(topic), c.deleteChunks(chunks), c.evictChunks(topic, chunks))
	if !topic.Cleanup.Compacts() {
		if c.pass != nil && c.pass.state == proposed {
			return next // Applied must find its pass
		}
		c.endPass()
		c.progress()
		return next
	}
	if c.pass == nil {
		checkAt := c.startPass(topic, chunks)
		if c.pass == nil {
			return min(next, checkAt)
		}
	}
	passAt := c.pass.advance()
	return min(next, max(now, passAt))
}

// markCompacted starts the retention of the tombstones that the applied steps have reached, whichever leader made them.
func (c *Compactor) markCompacted(topic *model.Topic) model.Mono {
	x := c.log.Index()
	isMarked := x.End() <= max(x.markedEnd(), c.proposedMark)
	if isMarked {
		return model.Never
	}
	if !c.log.ProposeMark(Mark{End: x.End(), TombstoneRetention: topic.Cleanup.Tombstones()}) {
		return c.h.Now().Add(retryAfter)
	}
	c.proposedMark = x.End()
	return model.Never
}

// progress ends a stall.
func (c *Compactor) progress() {
	c.waitingSince = 0
	c.problem = ""
	c.gaveUp = false
}

// resume ends a stall, unless the work only repeats what a failed pass did.
func (c *Compactor) resume() {
	if !c.gaveUp {
		c.progress()
	}
}

// stall records why the work cannot go on, and returns when to try again.
func (c *Compactor) stall(problem string) model.Mono {
	c.waitingSince = cmp.Or(c.waitingSince, c.h.Now())
	c.problem = problem
	return c.h.Now().Add(retryAfter)
}

// due reports whether a backlog, or an expired tombstone, is worth a pass.
func (c *Compactor) due(settings model.Cleanup, b Backlog) bool {
	x := c.log.Index()
	if b.Bytes > 0 {
		// A pass rewrites all chunks, so it waits for a backlog in proportion to them.
		large := b.Bytes >= x.Bytes()/2
		overdue := settings.MaxLag > 0 && b.Age >= settings.MaxLag
		if large || overdue || c.disksFull {
			return true
		}
	}
	// A pass keeps its last message. A tombstone there must not count, or passes would follow each other forever.
	horizon := min(x.tombstoneHorizon(c.log.Aged(), settings.Tombstones()), x.End()-1)
	return slices.ContainsFunc(x.Chunks, func(k Chunk) bool { return k.Tombstone != 0 && k.Tombstone <= horizon })
}

// startPass starts a pass if one is due. Otherwise it returns when to look again.
func (c *Compactor) startPass(topic *model.Topic, chunks model.GroupID) model.Mono {
	x := c.log.Index()
	settings := topic.Cleanup
	now := c.h.Now()
	backlog := c.log.Backlog(settings.MinLag, math.MaxUint64)
	if !c.due(settings, backlog) {
		if backlog.Err != nil {
			return c.stall(backlog.Err.Error())
		}
		c.progress()
		if len(x.Chunks) == 0 && c.log.Backlog(0, math.MaxUint64).Bytes == 0 {
			return model.Never // a roll wakes it
		}
		// Time alone can make a pass due, through any of these settings.
		wait := min(settings.Tombstones()/2, cmp.Or(settings.MinLag/2, maxIdle), cmp.Or(settings.MaxLag/16, maxIdle))
		return now.Add(min(max(wait, retryAfter), maxIdle))
	}
	if now < c.retryAt {
		return c.retryAt
	}
	if tier.SettingsOf(c.h.Catalog()).Enabled() {
		// Only messages in the backup may replace others, or a restore could lack both the old and the new value.
		backlog = c.log.Backlog(settings.MinLag, c.h.Backup().End)
		if !c.due(settings, backlog) {
			return c.stall("waiting for the backup of the newest segments")
		}
	}
	if *c.h.Compactions() >= maxPasses {
		return c.stall("waiting for the node's other compactions")
	}
	c.resume()
	c.pass = newPass(c, topic, chunks, max(backlog.End, x.End()))
	c.pass.sourceBytes = x.Bytes() + backlog.Bytes
	return now
}

// awaitsCatalogBackup reports whether a step must first ask the metadata leader.
func (c *Compactor) awaitsCatalogBackup() bool {
	return !c.chunkTopicSaved && tier.SettingsOf(c.h.Catalog()).Enabled()
}

// deleteChunks deletes the chunks that neither the index nor its backup needs.
func (c *Compactor) deleteChunks(chunks model.GroupID) model.Mono {
	d := &c.deleting
	now := c.h.Now()
	backup := c.h.Backup()
	// The target stays fixed until it is reached. If it followed the log, the backup might never catch up with it.
	if d.below == c.deleted {
		d.below = c.log.Index().FirstPosition()
		d.applied = backup.Applied
	}
	switch {
	case d.below == c.deleted || d.asked:
		return model.Never
	case now < d.at:
		return d.at
	case tier.SettingsOf(c.h.Catalog()).Enabled() && backup.Covered < d.applied:
		return now.Add(retryAfter) // the backup's index may still list the chunks
	}
	d.asked = true
	c.h.AskThen(chunks, &call.LogStart{Offset: d.below}, func(_ call.Response, err *model.Error) {
		d.asked = false
		d.failure.observe(c.h.Now(), err)
		d.at = c.h.Now().Add(retryAfter)
		if err == nil {
			c.deleted = d.below
		}
		if !c.stopped {
			c.log.Wake()
		}
	})
	return model.Never
}

// evictChunks applies the topic's local retention to the chunks by the age of their messages. By their own age,
// a pass would bring all evicted messages back to the disk.
func (c *Compactor) evictChunks(topic *model.Topic, chunks model.GroupID) model.Mono {
	e, catalog := &c.evicting, c.h.Catalog()
	keep := tier.LocalRetention(catalog, topic)
	if keep == 0 {
		e.failure = failure{}
		return model.Never
	}
	if e.asked {
		return model.Never
	}
	// Eviction takes a prefix of the positions. Young chunks in it are from an earlier pass, and about to be replaced.
	var below model.Offset
	now := c.log.Time()
	for _, k := range c.log.Index().Chunks {
		if time.Duration(now-k.LastTime) >= keep {
			below = max(below, k.Position+1)
		}
	}
	switch {
	case below <= e.below:
		e.failure = failure{}
		return model.Never
	case c.h.Now() < e.at:
		return e.at
	}
	e.asked = true
	c.h.AskThen(chunks, &call.EvictChunks{Before: below}, func(_ call.Response, err *model.Error) {
		e.asked = false
		e.failure.observe(c.h.Now(), err)
		if err == nil {
			e.below = below
		} else {
			e.at = c.h.Now().Add(retryAfter)
		}
		if !c.stopped {
			c.log.Wake()
		}
	})
	return model.Never
}

// Applied follows the entry of Log.Propose. A step does not fit if its offsets were deleted meanwhile.
func (c *Compactor) Applied(fits bool) {
	p := c.pass
	if p == nil || p.state != proposed {
		return
	}
	if fits {
		c.countStep(p)
	}
	p.state = rewriting
	p.step = Step{From: p.step.lastChunk().End}
	c.progress()
	finished := p.step.From >= p.out.end
	if finished || !fits {
		c.endPass()
	}
}

// ReportLostChunk makes Status report a stall for as long as the index lists a chunk, because no pass can read it.
func (c *Compactor) ReportLostChunk(chunk Chunk, problem string) {
	if !c.listsLostChunk() {
		c.lost.chunk = chunk
		c.lost.since = c.h.Now()
		c.lost.problem = problem
	}
}

func (c *Compactor) listsLostChunk() bool {
	return c.lost.problem != "" && slices.Contains(c.log.Index().Chunks, c.lost.chunk)
}

// Status describes the partition's compaction.
func (c *Compactor) Status() *call.CompactionStatus {
	x := c.log.Index()
	s := &call.CompactionStatus{End: x.End(), Bytes: x.Bytes(), BacklogBytes: c.log.Backlog(0, math.MaxUint64).Bytes,
		Running: c.pass != nil, Problem: c.problem}
	if c.waitingSince != 0 {
		s.StalledFor = c.h.Now().Sub(c.waitingSince)
	}
	if c.listsLostChunk() {
		s.Problem = c.lost.problem
		s.StalledFor = max(s.StalledFor, c.h.Now().Sub(c.lost.since))
	}
	if c.pass != nil {
		s.Percent = c.pass.percent()
	}
	return s
}
