package state

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A consumer that stores its own offsets finds a gap when the cursor has passed a dead letter, and also when its store
// was restored from a backup. This file records the offsets that tell the two apart.

// The partitions share maxGivenUp ranges equally, but each keeps at least minGivenUp.
const (
	maxGivenUp = 10_000
	minGivenUp = 16
)

// givenUp is a partition's messages that were dead-lettered, or discarded by a skip, from cluster version 8 on.
type givenUp struct {
	offsets      Intervals
	completeFrom model.Offset // the lower ones were dropped to make room
}

// isRecordedField is the field with which the leader asks a command to record what it gives up.
func isRecordedField(tag uint32, field func(Command) *bool) tagged.Field[Command] {
	return tagged.Value(tag, call.RecordingGivenUp, compat.V8, field, (*wire.Codec).Bool)
}

func (s *Subscription) recordGivenUp(p model.Partition, offsets Intervals) {
	g := &s.partitions[p].givenUp
	g.offsets.AddAll(offsets, g.completeFrom)
	limit := max(minGivenUp, maxGivenUp/len(s.partitions))
	if excess := len(g.offsets) - limit; excess > 0 {
		g.completeFrom = g.offsets[excess-1].To
		g.offsets.dropBelow(g.completeFrom)
	}
}

// below returns what remains after a seek to an offset, from which on all messages are delivered again.
func (g *givenUp) below(end model.Offset) givenUp {
	out := givenUp{completeFrom: min(g.completeFrom, end)}
	for _, x := range g.offsets {
		out.offsets.Add(Interval{x.From, min(x.To, end)})
	}
	return out
}

// GivenUp describes each partition's given-up messages.
func (s *Subscription) GivenUp() []call.GivenUp {
	out := make([]call.GivenUp, len(s.partitions))
	for p := range s.partitions {
		g := &s.partitions[p].givenUp
		out[p].CompleteFrom = g.completeFrom
		for _, x := range g.offsets {
			out[p].Ranges = append(out[p].Ranges, call.OffsetRange(x))
		}
	}
	return out
}

// HasGivenUp reports whether any message is recorded. Only then does a snapshot need codeGivenUp.
func (s *Subscription) HasGivenUp() bool {
	return slices.ContainsFunc(s.partitions, func(p Partition) bool {
		return len(p.givenUp.offsets) > 0 || p.givenUp.completeFrom > 0
	})
}

// codeGivenUp codes fields of snapshot format 15.
func (s *Subscription) codeGivenUp(c *wire.Codec) {
	for p := range s.partitions {
		g := &s.partitions[p].givenUp
		codeIntervals(c, &g.offsets)
		wire.Uint(c, &g.completeFrom)
	}
}
