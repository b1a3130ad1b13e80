package backup

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

func TestOnlyManifestsOfDifferentHistoriesDiverge(t *testing.T) {
	ref := func(level uint8, base, end model.Offset, hash uint64) tier.Ref {
		return tier.Ref{Level: level, Base: base, End: end, Hash: hash, Bytes: 1}
	}
	encode := func(refs ...tier.Ref) []byte {
		var b tier.Backup
		for _, r := range refs {
			b.Log.Append(r)
			b.End = r.End
		}
		return wire.Encode(&b)
	}
	a, b, c := ref(0, 0, 2, 1), ref(0, 2, 4, 2), ref(0, 4, 6, 3)
	for name, test := range map[string]struct {
		second []byte
		want   bool
	}{
		"appended":       {encode(a, b, c), false},
		"trimmed":        {encode(c), false},
		"paged":          {encode(ref(1, 0, 4, 9), c), false},
		"shorter":        {encode(a), true},
		"empty":          {nil, true},
		"other messages": {encode(a, ref(0, 2, 4, 9), c), true},
		"other objects":  {encode(a, ref(0, 2, 6, 9)), true},
	} {
		if got := diverges(encode(a, b), test.second); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
