package outbox_test

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	waiting   = call.LetterWaiting
	redriven  = call.LetterRedriven
	dismissed = call.LetterDismissed
	handled   = call.LetterHandled
)

// sendingLetters returns a log of five letters, as a backup has it. The first three are being sent, the fourth is
// dismissed, and an earlier release has closed the fifth.
func sendingLetters(t *testing.T) *outbox.State {
	var s, restored outbox.State
	copies := []call.Outgoing{{Batch: batch.Encode([]batch.Message{{}}, batch.Options{})}}
	s.Apply(&call.Transfer{Offsets: []model.Offset{4}}, 5)
	s.Apply(&call.Transfer{Offsets: []model.Offset{3, 4}, Dismisses: true}, 5)
	s.Apply(&call.Transfer{Letters: []call.CopiedLetter{{Offset: 0}, {Offset: 1}, {Offset: 2}}, Batches: copies}, 5)
	if err := wire.Decode(wire.Encode(&s), &restored); err != nil {
		t.Fatal(err)
	}
	return &restored
}

func expectStates(t *testing.T, s *outbox.State, want ...call.LetterState) {
	t.Helper()
	var got []call.LetterState
	for o := range model.Offset(len(want)) {
		got = append(got, s.LetterState(o))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the states %v, want %v", got, want)
	}
}

func TestALetterWaitsUntilItsCopyIsStored(t *testing.T) {
	s := sendingLetters(t)
	expectStates(t, s, waiting, waiting, waiting, dismissed, handled)
	s.Sent(s.Epoch, []model.Offset{1})
	expectStates(t, s, redriven, waiting, redriven, dismissed, handled)
}

func TestAnExpiredLetterIsLostOnlyIfItsCopyIsDropped(t *testing.T) {
	s := sendingLetters(t)
	s.ExpireSending(0, 2)
	if lost := s.Sent(s.Epoch, []model.Offset{1, 2}); lost != 1 {
		t.Errorf("%d letters are lost", lost)
	}
}

func TestARestoreForgetsTheLettersThatItLacks(t *testing.T) {
	s := sendingLetters(t)
	s.Restored(2)
	s.Sent(s.Epoch, nil)
	expectStates(t, s, redriven, redriven, waiting, waiting, waiting)
}
