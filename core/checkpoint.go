package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A checkpoint saves the state of all groups as of one step, so that the journal before that step can go:
//
//	idle -> encoding     the journal is long, or it is this node's turn. The next generation of the journal begins
//	                     with each group's hard state and its entries above the applied index.
//	encoding -> writing  the snapshots are encoded, a few per step, and the host gets the Checkpoint effect.
//	writing -> idle      the host reports CheckpointDone.
//
// The groups go on meanwhile. A group that is about to change encodes its snapshot first.

const (
	// One step encodes snapshots of Limits.StepBytes/encodingShare bytes, which takes about a millisecond by default.
	encodingShare = 64
	// encodingPause leaves most of the event loop's time to other work.
	encodingPause = 2 * time.Millisecond
	// groupEncodingBytes is the cost of a group apart from its snapshot's size.
	groupEncodingBytes = 256
)

// checkpointState is the whole shard in one blob.
type checkpointState struct {
	founding *meta.Founding
	seen     uint64
	lives    lives
	members  []memberState
}

type memberState struct {
	definition definition
	applied    replica.Applied
}

// Code implements wire.Coder. checkpointer.encode writes the same bytes in parts.
func (c *checkpointState) Code(w *wire.Codec) {
	c.codeHead(w)
	wire.Slice(w, &c.members, func(w *wire.Codec, m *memberState) {
		m.definition.Code(w)
		m.applied.Code(w)
	})
}

func (c *checkpointState) codeHead(w *wire.Codec) {
	w.Version(2)
	founded := c.founding != nil
	w.Bool(&founded)
	if founded {
		if w.Decoding {
			c.founding = &meta.Founding{}
		}
		c.founding.Code(w)
	}
	wire.Uint(w, &c.seen)
	c.lives.Code(w)
}

// unencodedGroup is a group whose state a checkpoint has yet to encode.
type unencodedGroup struct {
	memberState
	member   *member
	snapshot *replica.LazySnapshot
}

// checkpointer decides when a shard checkpoints, and encodes its state.
type checkpointer struct {
	*env
	s *Shard

	count     uint64 // of those begun, and the ID of the last one
	isRunning bool
	begunAt   model.Mono // of the last one, or the node's start
	// dueAt is when the next one begins, unless the journal is long before. It is Never while none is planned.
	dueAt    model.Mono
	releases bool // the next one deletes more than the journal

	baseBytes  int64 // that the last one wrote to the journal
	stateBytes int64 // of the last one

	// While encoding:
	unencoded []unencodedGroup
	encodeAt  model.Mono
	effect    Checkpoint
}

// next returns when run has something to do.
func (c *checkpointer) next() model.Mono {
	switch {
	case len(c.unencoded) > 0:
		return c.encodeAt
	case c.isRunning || c.s.founding == nil || c.s.journal.records == 0:
		return model.Never
	}
	return c.dueAt
}

// run begins or continues a checkpoint. The groups must have settled.
func (c *checkpointer) run() {
	if len(c.unencoded) > 0 && c.now.Mono >= c.encodeAt {
		c.encode()
	}
	if c.isRunning || c.s.founding == nil {
		return
	}
	j := &c.s.journal
	isOwed := j.records > 0
	if isOwed && c.dueAt == model.Never {
		c.dueAt = c.nextTurn()
	}
	isDue := j.bytes >= c.journalLimit() || (isOwed && c.now.Mono >= c.dueAt)
	if !isDue && (!isOwed || !c.cfg.Choice.Rare(choice.CheckpointNow)) {
		return
	}
	if slices.ContainsFunc(c.s.members, func(m *member) bool { return m.emptying || !m.r.MayCheckpoint() }) {
		c.cfg.Probe.Hit(probe.CheckpointWaits)
		c.dueAt = c.now.Mono.Add(retryHint)
		return // a snapshot is being installed, or the store emptied; soon
	}
	c.begin()
	c.encode()
}

// nextTurn returns when this node may checkpoint by age. The nodes divide the interval among them by their wall
// clocks, so that the disks of a quorum are not busy at the same moment.
func (c *checkpointer) nextTurn() model.Mono {
	interval := c.cfg.Timing.CheckpointAfter
	nodes := c.s.Nodes()
	var phase time.Duration
	if rank := slices.IndexFunc(nodes, func(n *model.Node) bool { return n.ID == c.cfg.Self }); rank > 0 {
		phase = interval / time.Duration(len(nodes)) * time.Duration(rank)
	}
	earliest := max(c.now.Mono, c.begunAt.Add(interval/2))
	wallThen := time.Duration(c.now.Wall) + earliest.Sub(c.now.Mono)
	wait := (phase - wallThen) % interval
	if wait < 0 {
		wait += interval
	}
	return earliest.Add(wait)
}

// journalLimit is how long the journal may grow. It is more with many groups: a checkpoint syncs the segments of each
// that got something. It is also more with many entries in flight, and with a large state, because a checkpoint writes
// those again. It is less on a disk that fills.
func (c *checkpointer) journalLimit() int64 {
	const groups, most, perBaseByte = 256, 4, 64
	const largeStateBytes, perStateByte = 1 << 20, 3
	limit := c.cfg.Limits.CheckpointBytes
	bytes := min(max(limit, limit/groups*int64(len(c.s.members)), perBaseByte*c.baseBytes), most*limit)
	if c.stateBytes >= largeStateBytes {
		bytes = max(bytes, perStateByte*c.stateBytes)
	}
	return min(bytes, c.s.disks.space.JournalLimit(c.baseBytes))
}

// begin fixes the checkpoint's content, and starts the journal's next generation.
func (c *checkpointer) begin() {
	s := c.s
	bases := make([]JournalRecord, 0, len(s.members))
	marks := make([]SegmentMark, 0, len(s.members))
	c.unencoded = make([]unencodedGroup, 0, len(s.members))
	for _, m := range s.members {
		applied, snapshot, payload := m.r.BeginCheckpoint()
		c.unencoded = append(c.unencoded, unencodedGroup{memberState{m.g, applied}, m, snapshot})
		bases = append(bases, JournalRecord{Type: RecordBase, Group: m.id,
			Index: applied.Index, Term: applied.Term, Payload: payload})
		if p, ok := m.partition(); ok {
			marks = append(marks, markOf(m.id, p, m.resetAt))
		}
		if m.resetAt != nil { // the generation that says it is about to go
			bases = append(bases, JournalRecord{Type: RecordReset, Group: m.id, Index: uint64(*m.resetAt)})
		}
	}
	c.baseBytes = s.journal.roll(bases)
	s.disks.space.CheckpointStarted(c.baseBytes)

	var head wire.Codec
	(&checkpointState{founding: s.founding, seen: s.follower.seen, lives: s.fencing.lives}).codeHead(&head)
	groups := uint64(len(c.unencoded))
	wire.Uint(&head, &groups)

	c.count++
	c.isRunning = true
	c.begunAt = c.now.Mono
	c.releases = false
	c.effect = Checkpoint{ID: c.count, Generation: s.journal.generation, Segments: marks, Pieces: head.Pieces()}
}

// encode adds the next groups to the state. After the last one, it passes the checkpoint to the host.
func (c *checkpointer) encode() {
	w := wire.NewSplit() // so that large snapshots are not copied
	budget := c.cfg.Limits.StepBytes / encodingShare
	for budget >= 0 && len(c.unencoded) > 0 {
		g := takeNext(&c.unencoded, false)
		snapshot := g.snapshot.Pieces()
		g.member.noteStateSize(snapshot.Len())
		g.definition.Code(&w)
		g.applied.EncodeWith(&w, snapshot)
		budget -= groupEncodingBytes + snapshot.Len()
	}
	c.effect.Pieces = append(c.effect.Pieces, w.Pieces()...)
	if len(c.unencoded) > 0 {
		c.encodeAt = c.now.Mono.Add(encodingPause)
		return
	}
	effect := c.effect
	c.effect, c.unencoded = Checkpoint{}, nil
	c.stateBytes = int64(effect.Pieces.Len())
	c.s.disks.space.CheckpointEncoded(c.stateBytes)
	if !c.cfg.CheckpointInPieces {
		effect.State, effect.Pieces = effect.Pieces.Join(), nil
	}
	c.emit(effect)
}

// done reports whether the checkpoint succeeded and another should follow to delete segments.
func (c *checkpointer) done(ev CheckpointDone) bool {
	if !c.isRunning || ev.ID != c.count {
		return false
	}
	c.isRunning = false
	if ev.Err != nil {
		c.s.journal.records++ // still owed
		c.dueAt = c.now.Mono.Add(c.cfg.Timing.CheckpointAfter / 10)
		return false
	}
	c.dueAt = model.Never
	c.s.disks.space.CheckpointDone()
	return c.releases
}
