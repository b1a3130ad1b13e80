package node

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/tools/fixtures"
)

func TestReleasedFormats(t *testing.T) {
	fixtures.CheckFormats(t, "node", map[string]fixtures.Codec{
		"identity":      fixtures.Wire[identity],
		"manifest":      fixtures.Wire[manifest],
		"open segments": fixtures.Wire[openSegments],
		"batch reference": func(data []byte) (any, []byte, error) {
			var n name
			in, out := wire.Codec{Buf: data, Decoding: true}, wire.Codec{}
			codeName(&in, &n)
			codeName(&out, &n)
			return n, out.Buf, in.Err
		},
	})
}
