package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// RecordingGivenUp names the feature of GivenUp.
const RecordingGivenUp = "recording the offsets of dead letters"

// GivenUp lists a partition's messages that a subscription has dead-lettered, or discarded by a skip, and to which
// it has not been moved back since. It lacks those from before cluster version 8.
type GivenUp struct {
	Ranges       []OffsetRange // ascending
	CompleteFrom model.Offset  // lower offsets are no longer remembered
}

// OffsetRange is the offsets [From, To).
type OffsetRange struct{ From, To model.Offset }

func describeFields() tagged.Fields[any] {
	asks := from(func(m *Describe) *bool { return &m.GivenUp })
	return tagged.Of(tagged.Value(1, RecordingGivenUp, compat.V8, asks, (*wire.Codec).Bool))
}

func givenUpField() tagged.Field[any] {
	codeRange := func(c *wire.Codec, r *OffsetRange) {
		wire.Uint(c, &r.From)
		wire.Uint(c, &r.To)
	}
	code := func(c *wire.Codec, list *[]GivenUp) {
		wire.Slice(c, list, func(c *wire.Codec, g *GivenUp) {
			wire.Slice(c, &g.Ranges, codeRange)
			wire.Uint(c, &g.CompleteFrom)
		})
	}
	return tagged.List(42, RecordingGivenUp, compat.V8, from(func(m *Description) *[]GivenUp { return &m.GivenUp }), code)
}
