package pubsub

import (
	"strings"
	"testing"
)

func TestLabelLengthCountsCharacters(t *testing.T) {
	longest := strings.Repeat("é", 63)
	for _, tc := range []struct {
		key, value string
		invalid    bool
	}{
		{longest, longest, false},
		{"a", "", false},
		{longest + "a", "", true},
		{"a", longest + "a", true},
		{"", "a", true},
		{"1a", "", true},
		{"a", "B", true},
	} {
		if got := invalidLabel(tc.key, tc.value); got != tc.invalid {
			t.Errorf("invalidLabel(%q, %q) = %v", tc.key, tc.value, got)
		}
	}
}
