package schedule

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestOffsetThatARestoreLostGetsANewID(t *testing.T) {
	// The second restore went back further than the first.
	staging := &model.Topic{ID: 7, RestoredEnds: []model.Offset{5, 3, 9}}
	for offset, want := range map[model.Offset]string{2: "7-0-2", 3: "7-2-3", 8: "7-2-8", 9: "7-3-9"} {
		got := FormatID(staging, offset)
		if parsed, ok := parseID(got); got != want || !ok || parsed != offset {
			t.Errorf("offset %d has the ID %s, which names offset %d; want %s", offset, got, parsed, want)
		}
	}
}

func TestMalformedIDsAreRefused(t *testing.T) {
	for _, text := range []string{"", "1", "1-2", "1-2-", "1-2-3-4", "a-2-3", "1-2--3"} {
		if _, ok := parseID(text); ok {
			t.Errorf("%q counts as an ID", text)
		}
	}
}
