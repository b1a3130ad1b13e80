package backup

import (
	"strings"
	"testing"
)

func TestChoiceOfTheSourceIsNeverAGuess(t *testing.T) {
	intact := manifest{data: []byte{1}}
	a, b, corrupt := loaded{manifest: intact, cluster: 0xa}, loaded{manifest: intact, cluster: 0xb},
		loaded{cluster: 0xc, warning: "corrupt manifest"}
	for _, c := range []struct {
		found        []loaded
		source, want uint64
		refusal      string
	}{
		{[]loaded{a}, 0, 0xa, ""},
		{[]loaded{a, b}, 0xb, 0xb, ""},
		{nil, 0, 0, "no backup"},
		{[]loaded{a, b}, 0, 0, "--source"},
		{[]loaded{a, corrupt}, 0, 0, "--source"},
		{[]loaded{a}, 0xb, 0, "it has 000000000000000a"},
		{[]loaded{corrupt}, 0, 0, "corrupt manifest"},
	} {
		got, err := choose(c.found, c.source)
		if got.cluster != c.want || (err == nil) != (c.refusal == "") ||
			err != nil && !strings.Contains(err.Message, c.refusal) {
			t.Errorf("source %x of %v: got %x, %v", c.source, c.found, got.cluster, err)
		}
	}
}
