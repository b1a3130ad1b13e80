package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// compactedSize measures how much of a compacted log a deletion keeps. Machine.Bytes cannot, for two reasons.
// It counts replaced segments and objects until they are trimmed. And one compaction step can be applied
// between the leader's decision to delete and its entry, which shrinks what the leader meant to keep.
type compactedSize struct {
	segments []extent // the closed ones, including evicted and recently replaced ones
	rest     uint64   // bytes of the open segment, and of objects from before the first observation

	// The chunks now, at the previous observation, and before the last compaction step.
	current, previous, beforeStep []extent
}

// extent is the size of a segment or chunk that ends at an offset.
type extent struct {
	end   model.Offset
	bytes uint64
}

func endOf(extents []extent) model.Offset {
	if len(extents) == 0 {
		return 0
	}
	return extents[len(extents)-1].end
}

func bytesAbove(extents []extent, offset model.Offset) (sum uint64) {
	for _, e := range extents {
		if e.end > offset {
			sum += e.bytes
		}
	}
	return sum
}

func (s *compactedSize) observe(m *partition.Machine) {
	var now []extent
	chunks, _ := m.Chunks()
	for i := range chunks {
		now = append(now, extent{chunks[i].End, chunks[i].Bytes})
	}
	s.previous, s.current = s.current, now
	trimmed := len(s.previous) - len(now)
	onlyTrimmed := trimmed >= 0 && slices.Equal(now, s.previous[trimmed:])
	if !onlyTrimmed {
		s.beforeStep = s.previous
	}

	neededFrom := min(m.LogStart(), max(m.ReadStart(), endOf(s.beforeStep)))
	s.segments = slices.DeleteFunc(s.segments, func(g extent) bool {
		isLocal := g.end > m.LocalStart() // listed again below, because segments can merge
		return isLocal || g.end <= neededFrom
	})
	local := m.Segments()
	for i, g := range local[:len(local)-1] {
		s.segments = append(s.segments, extent{local[i+1].Base, g.Bytes})
	}
	s.rest = m.Bytes() - bytesAbove(now, 0) - bytesAbove(s.segments, m.LogStart())
}

// from returns the most bytes that the leader can have found from an offset on.
func (s *compactedSize) from(start model.Offset) (most uint64) {
	for _, chunks := range [][]extent{s.current, s.previous, s.beforeStep} {
		most = max(most, bytesAbove(chunks, start)+bytesAbove(s.segments, max(start, endOf(chunks))))
	}
	return most + s.rest
}
