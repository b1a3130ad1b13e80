package outbox

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// State is a partition's replicated record of transfers.
type State struct {
	Open    Set
	Batches []call.Outgoing // not known to be stored; the last one has Epoch
	Epoch   model.Epoch     // the number of batches so far
	Catalog uint64          // see call.Transfer
	Letters Letters
}

// Used reports whether the state differs from that of a new partition.
func (s *State) Used() bool { return s.Open.tail > 0 || s.Epoch > 0 || s.Letters.Used() }

// Sending reports whether the outbox holds batches.
func (s *State) Sending() bool { return len(s.Batches) > 0 }

// Accepts reports whether a transfer can take effect in a log that ends at end.
func (s *State) Accepts(t *call.Transfer, end model.Offset) bool {
	if len(t.Batches) == 0 {
		return len(t.Letters) == 0 // it only closes offsets, which needs no room in the outbox and can be repeated
	}
	if s.Sending() {
		return false
	}
	offsets := slices.Clip(t.Offsets)
	for _, letter := range t.Letters {
		offsets = append(offsets, letter.Offset)
	}
	for _, o := range offsets {
		if o >= end {
			return false
		}
		// The batches hold the message of each offset. A closed one was sent or canceled after they were built.
		if !t.Again && !s.Open.Contains(o) {
			return false
		}
	}
	return true
}

// Apply carries out a transfer that the state accepts, and returns the offsets that it closed.
func (s *State) Apply(t *call.Transfer, end model.Offset) []model.Offset {
	if len(t.Batches) > 0 {
		s.Batches = t.Batches
		s.Catalog = t.Catalog
		s.Epoch += model.Epoch(len(t.Batches))
	}
	// Offsets beyond the log stay open, or the messages that get them later would count as finished.
	inLog := slices.DeleteFunc(slices.Clone(t.Offsets), func(o model.Offset) bool { return o >= end })
	closed := s.Open.Close(inLog)
	s.Open.CloseBelow(min(t.Below, end))
	s.Letters.applyLetters(t, closed, min(t.Below, end))
	return closed
}

// Sent empties the outbox if its last batch has the given epoch. unsent are the dead letters whose copies were
// dropped. It returns how many of those retention has deleted meanwhile.
func (s *State) Sent(epoch model.Epoch, unsent []model.Offset) (lostLetters uint64) {
	if epoch != s.Epoch {
		return 0
	}
	s.Batches = nil
	s.Catalog = 0
	return s.finishLetters(unsent)
}

// Restored adapts a backup's state to a log that ends at end, in a cluster with other catalog versions.
func (s *State) Restored(end model.Offset) {
	s.Open.ReopenFrom(end)
	s.Letters.forgetFrom(end)
	s.Catalog = 0
}

// KeepUnfinished adapts a backup's state to a recovery whose survivor had an older one. The transfers between the two
// may be lost with their targets, so they are undone for the offsets [from, to), and the survivor's batches are
// sent again.
func (s *State) KeepUnfinished(survivor *State, from, to model.Offset) {
	if s.Used() {
		s.Open.Replace(&survivor.Open, from, to)
	}
	if s.Letters.Used() {
		s.Letters.Redriven.Replace(&survivor.Letters.Redriven, from, to)
		s.Letters.Dismissed.Replace(&survivor.Letters.Dismissed, from, to)
	}
	sameTransfer := s.Sending() && s.Epoch == survivor.Epoch
	if !sameTransfer {
		s.Batches = slices.Concat(survivor.Batches, s.Batches)
		s.Letters.Sending = slices.Concat(survivor.Letters.Sending, s.Letters.Sending)
	}
}

// SkipGap adapts the state to a recovery, after which the log has no messages in [from, to). to is a multiple of 64.
func (s *State) SkipGap(from, to model.Offset) {
	s.Open.closeEnd(from, to)
	// Lost transfers have used later epochs, and their targets would take new batches for repetitions.
	s.Epoch = max(s.Epoch, model.Epoch(to))
}

// Code implements wire.Coder, for a backup. Nothing may follow the state.
func (s *State) Code(c *wire.Codec) {
	s.CodeTransfers(c)
	hasLetters := s.Letters.Used()
	if c.Decoding {
		hasLetters = len(c.Buf) > 0
	}
	if hasLetters {
		s.Letters.Code(c)
	}
}

// CodeTransfers encodes or decodes the state without its Letters.
func (s *State) CodeTransfers(c *wire.Codec) {
	s.Open.Code(c)
	wire.Slice(c, &s.Batches, func(c *wire.Codec, o *call.Outgoing) {
		call.CodeOutgoing(c, o)
		if c.Decoding && c.Err == nil {
			o.Batch = slices.Clone(o.Batch) // the decoded bytes alias the snapshot
			if _, err := batch.ParseHeader(o.Batch); err != nil {
				c.Fail(err)
			}
		}
	})
	wire.Uint(c, &s.Epoch)
	wire.Uint(c, &s.Catalog)
}
