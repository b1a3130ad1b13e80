package batch

import "github.com/tapedeck/tapedeck/core/model"

// stampGap marks a gap: a stored batch that takes up offsets without having messages. The recovery of a lost quorum
// writes it, from cluster version 5 on. It has one empty message, so that it is laid out like any other batch, and
// its epoch is the number of its offsets. Partitions never give it to readers.
const stampGap StampFlags = 1 << 7

// NewGap returns the stamped gap of the offsets [from, to).
func NewGap(from, to model.Offset, at model.Wall, flags StampFlags) View {
	v := Encode([]Message{{}}, Options{Epoch: model.Epoch(to - from)})
	v.StampWith(from, at, flags|Stamped|stampGap)
	return v
}

// IsGap reports whether a stored batch was made by NewGap.
func (v View) IsGap() bool { return v.StampFlags()&stampGap != 0 }
