package outbox

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A dead letter's offset stays open while its copy is in the outbox:
//
//	waiting -> sending     a transfer has the letter and its copy
//	sending -> redriven    Sent: the copy is stored
//	sending -> waiting     Sent: the copy was dropped, because its topic was deleted
//	waiting -> dismissed   a transfer with Dismisses closes the offset
//
// Before cluster version 8, a transfer closed a letter at once and recorded no cause. Such a letter is in neither set.

// Letters is the part of a State that only dead-letter topics use, from cluster version 8 on.
type Letters struct {
	Sending []SendingLetter // their copies are among the State's batches
	// The closed offsets of these sets are the letters that were redriven and dismissed. A letter can be both. Both
	// sets are also closed below the log start, where no letter is left to describe.
	Redriven, Dismissed Set
}

// SendingLetter is a dead letter whose copy is not known to be stored.
type SendingLetter struct {
	call.CopiedLetter
	Expired bool // retention has deleted it while it waited, so it is lost unless the copy is stored
}

// Used reports whether the state needs the formats of cluster version 8.
func (l *Letters) Used() bool {
	return len(l.Sending) > 0 || l.Redriven.tail > 0 || l.Dismissed.tail > 0
}

// LetterState returns the state of a retained dead letter.
func (s *State) LetterState(o model.Offset) call.LetterState {
	switch {
	case s.Open.Contains(o):
		return call.LetterWaiting
	case !s.Letters.Redriven.Contains(o):
		return call.LetterRedriven
	case !s.Letters.Dismissed.Contains(o):
		return call.LetterDismissed
	}
	return call.LetterHandled
}

// record closes offsets in one of the two sets. A full set takes no more, and those letters then count as handled.
func record(set *Set, offsets []model.Offset) {
	if !set.Fragmented() {
		set.Close(offsets)
	}
}

// applyLetters follows the closing of a transfer's offsets. closed are those that were open.
func (l *Letters) applyLetters(t *call.Transfer, closed []model.Offset, logStart model.Offset) {
	for _, letter := range t.Letters {
		l.Sending = append(l.Sending, SendingLetter{CopiedLetter: letter})
	}
	if t.Dismisses {
		record(&l.Dismissed, closed)
	}
	if t.Dismisses || len(t.Letters) > 0 {
		l.Redriven.CloseBelow(logStart)
		l.Dismissed.CloseBelow(logStart)
	}
}

// finishLetters closes the letters whose copies are stored. It returns how many of the others are lost.
func (s *State) finishLetters(unsent []model.Offset) (lost uint64) {
	var stored []model.Offset
	for _, letter := range s.Letters.Sending {
		if !slices.Contains(unsent, letter.Offset) {
			stored = append(stored, letter.Offset)
		} else if letter.Expired {
			lost++
		}
	}
	s.Open.Close(stored)
	record(&s.Letters.Redriven, stored)
	s.Letters.Sending = nil
	return lost
}

// ExpireSending closes the waiting letters in [from, to) that are being sent, after retention has deleted them. Whether
// they are lost is known only when the outbox is emptied.
func (s *State) ExpireSending(from, to model.Offset) {
	for i := range s.Letters.Sending {
		letter := &s.Letters.Sending[i]
		if from <= letter.Offset && letter.Offset < to && s.Open.Contains(letter.Offset) {
			s.Open.Close([]model.Offset{letter.Offset})
			letter.Expired = true
		}
	}
}

// forgetFrom drops the letters from an offset on, whose offsets new letters will get.
func (l *Letters) forgetFrom(start model.Offset) {
	l.Redriven.ReopenFrom(start)
	l.Dismissed.ReopenFrom(start)
	l.Sending = slices.DeleteFunc(l.Sending, func(letter SendingLetter) bool { return letter.Offset >= start })
}

// Code implements wire.Coder.
func (l *Letters) Code(c *wire.Codec) {
	wire.Slice(c, &l.Sending, func(c *wire.Codec, letter *SendingLetter) {
		call.CodeCopiedLetter(c, &letter.CopiedLetter)
		c.Bool(&letter.Expired)
	})
	l.Redriven.Code(c)
	l.Dismissed.Code(c)
}
