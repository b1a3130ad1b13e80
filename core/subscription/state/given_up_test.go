package state

import (
	"reflect"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func discarding(o model.Offset) Command {
	return &SkipMessageCommand{ID: 1, At: Place{0, o}, Cause: CauseSkipped, Discard: true, IsRecorded: true}
}

func TestGivenUpOffsets(t *testing.T) {
	letter := func(o model.Offset, sequence model.Sequence) Command {
		return &LetterCommand{ID: 1, Fence: 1, Producer: 1, Move: Move{Offset: o, Sequence: sequence}}
	}
	stored := func(sequence model.Sequence) Command {
		return &LetteredCommand{ID: 1, Sequence: sequence, IsRecorded: true}
	}
	seek := &SeekCommand{ID: 1, To: []Place{{0, 3}}}
	for name, test := range map[string]struct {
		commands []Command
		want     []call.OffsetRange
	}{
		"neighbors join":          {[]Command{letter(2, 0), stored(0), discarding(3)}, []call.OffsetRange{{From: 2, To: 4}}},
		"a seek keeps the lower":  {[]Command{discarding(2), discarding(3), seek}, []call.OffsetRange{{From: 2, To: 3}}},
		"a seek voids the letter": {[]Command{letter(5, 0), seek, stored(0)}, nil},
		"a lost letter":           {[]Command{letter(2, 0), &LetteredCommand{ID: 1, Lost: true, IsRecorded: true}}, nil},
		"an entry of version 7":   {[]Command{letter(2, 0), &LetteredCommand{ID: 1}}, nil},
	} {
		s := applied(append([]Command{&InitCommand{ID: 1, Cursors: []model.Offset{0}}}, test.commands...)...)
		restored, _, err := DecodeSnapshot(s.Encode(Groups{}))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := restored.subscriptions[1].GivenUp()[0].Ranges; !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestGivenUpOffsetsAreBounded(t *testing.T) {
	s := applied(&InitCommand{ID: 1, Cursors: make([]model.Offset, 100)})
	for o := range model.Offset(103) {
		discarding(2 * o).apply(s)
	}
	got := s.subscriptions[1].GivenUp()[0]
	if len(got.Ranges) != 100 || got.Ranges[0].From != 6 || got.CompleteFrom != 5 {
		t.Errorf("got %d ranges from %v on, complete from %d", len(got.Ranges), got.Ranges[0], got.CompleteFrom)
	}
}
