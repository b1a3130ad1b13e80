package call

import "github.com/tapedeck/tapedeck/core/model"

// Gaps are the offsets of a partition that recoveries have skipped. They ascend and do not touch each other, and
// their partition is left 0. No offset in them has a message, but each is a valid position for a reader.
type Gaps []Range

// Count returns how many of the offsets [from, to) are outside the gaps.
func (gaps Gaps) Count(from, to model.Offset) uint64 {
	count := to - min(from, to)
	for _, gap := range gaps {
		overlapEnd := min(gap.To, to)
		count -= overlapEnd - min(max(gap.From, from), overlapEnd)
	}
	return uint64(count)
}

// Skip returns the end of the gap that holds an offset, or else the offset.
func (gaps Gaps) Skip(offset model.Offset) model.Offset {
	for _, gap := range gaps {
		if gap.From <= offset && offset < gap.To {
			return gap.To
		}
	}
	return offset
}

// HighWatermark returns the end that clients see of a log with the offsets [start, next). It leaves out a gap that
// no message follows yet. Skip is its inverse.
func (gaps Gaps) HighWatermark(start, next model.Offset) model.Offset {
	if last := len(gaps) - 1; last >= 0 && gaps[last].To == next {
		return max(start, gaps[last].From)
	}
	return next
}

// KnownGaps returns the partition's gaps, if it has any.
func (p *SubscriptionPartition) KnownGaps() Gaps {
	if p.Gaps == nil {
		return nil
	}
	return *p.Gaps
}
