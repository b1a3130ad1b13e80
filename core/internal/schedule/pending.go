package schedule

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file limits a topic's pending messages. Their number is replicated state, but their sizes are not:
// the leader counts them when it reads a chunk, and reads a chunk again only if the limit is near.

// recountMargin is the distance from the byte limit at which finished messages must not count any more.
// It exceeds the largest batch.
const recountMargin = 256 << 20

// idRange tells whether any message of a chunk has finished since the chunk was counted.
type idRange struct {
	from, to model.Offset // covers the IDs of the live records
	open     uint64       // offsets in the range when it was last extended
	stale    bool         // one was closed before that
}

func (r *idRange) changed(open *outbox.Set) bool {
	return r.stale || open.Count(r.from, r.to) != r.open
}

func (r *idRange) add(id model.Offset) {
	if r.from == r.to {
		r.from = id
	}
	r.from = min(r.from, id)
	r.to = max(r.to, id+1)
}

// Pending returns the number of messages that are neither released nor canceled.
func (r *Releaser) Pending() uint64 { return uint64(r.log.Next()) - r.log.Outbox().Open.Closed() }

// Admit returns an error if a batch that would start at base exceeds the topic's limit.
func (r *Releaser) Admit(v batch.View, base model.Offset) *model.Error {
	open := &r.log.Outbox().Open
	pending := uint64(base) - open.Closed()
	bytes := r.PendingBytes() + int64(len(v))
	switch {
	case v.Producer() == outbox.Producer(r.group):
		// A compaction's copies add no pending message. Refusing them would block the outbox, and so all releases.
	case pending+uint64(v.Count()) > uint64(r.limits.Pending):
		return model.Errorf(model.ResourceExhausted, "the topic has %d scheduled messages and allows %d; "+
			"cancel some, or wait until they are released", pending, r.limits.Pending)
	case bytes > r.limits.PendingBytes:
		return model.Errorf(model.ResourceExhausted, "the topic has %d bytes of scheduled messages and allows %d; "+
			"cancel some, or wait until they are released", r.PendingBytes(), r.limits.PendingBytes)
	case bytes+r.unindexedBytes() > r.limits.PendingBytes:
		return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retryPause,
			"the topic's scheduled messages may be at their limit of %d bytes, and are being counted",
			r.limits.PendingBytes)
	case open.Fragmented():
		return model.Errorf(model.ResourceExhausted, "the topic's %d scheduled messages are too scattered among "+
			"finished ones to track more; cancel some, or schedule distant messages in another topic", pending)
	}
	return nil
}

// NoteUsage reports how near the topic is to the limits that Admit enforces.
func (r *Releaser) NoteUsage(topic string, usage *capacity.Usage) {
	usage.Note(capacity.ScheduledMessages, topic, int64(r.Pending()), int64(r.limits.Pending))
	runs, maxRuns := r.log.Outbox().Open.Fragmentation()
	usage.Note(capacity.ScheduledMessages, topic, runs, maxRuns)
	usage.Note(capacity.ScheduledBytes, topic, r.PendingBytes(), r.limits.PendingBytes)
}

// PendingBytes returns the size of the indexed messages that were pending when they were last counted.
func (r *Releaser) PendingBytes() (bytes int64) {
	for i := range r.chunks {
		c := &r.chunks[i]
		hasCopies := r.trimTo != 0 && c.to <= r.copiedTo // the copies count instead
		if !hasCopies {
			bytes += int64(c.live)
		}
	}
	return bytes
}

// unindexedBytes is an upper estimate of the records that PendingBytes does not know yet.
func (r *Releaser) unindexedBytes() int64 {
	if r.indexed == r.log.Next() {
		return 0
	}
	return int64(r.log.BytesFrom(r.indexed))
}

// recountDue stops counting the chunks whose messages have all finished, and reports whether a pass should
// count those of which only some have. It checks at most once per pollEvery, and a call uses up that check.
func (r *Releaser) recountDue(h group.Host) bool {
	if h.Now() < r.recountAt {
		return false
	}
	r.recountAt = h.Now().Add(pollEvery)
	open := &r.log.Outbox().Open
	changed := false
	for i := range r.chunks {
		c := &r.chunks[i]
		if c.live == 0 || !c.ids.changed(open) {
			continue
		}
		if open.Count(c.ids.from, c.ids.to) == 0 {
			c.live = 0
			c.earliest = never // later messages need not wait for a read of the chunk
		} else {
			changed = true
		}
	}
	return changed && !r.avoidsStore(h.Now()) && r.PendingBytes()+recountMargin > r.limits.PendingBytes
}
