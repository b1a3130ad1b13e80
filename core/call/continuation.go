package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Continuation says what an ordered pull's response continues in one partition. A response has one for each of its
// partitions, and for those of the response that its pull confirmed, which the member may never have received.
type Continuation struct {
	Partition model.Partition
	// Fence is the generation of the partition's last seek or change of owner. Earlier deliveries no longer count.
	Fence model.Generation
	// After is the end of the unacked messages that the member must have received before this response, or 0 if there
	// are none.
	After model.Offset
	// Nack is the sequence of the session's last nack in this partition that the response takes into account, or 0.
	Nack uint64
}

func deliveredFields() tagged.Fields[any] {
	continuations := from(func(m *Delivered) *[]Continuation { return &m.Continuations })
	code := func(c *wire.Codec, list *[]Continuation) { wire.Slice(c, list, codeContinuation) }
	return tagged.Of(tagged.List(1, "a delivery that says what it continues", compat.V6, continuations, code))
}

func codeContinuation(c *wire.Codec, k *Continuation) {
	wire.Uint(c, &k.Partition)
	wire.Uint(c, &k.Fence)
	wire.Uint(c, &k.After)
	wire.Uint(c, &k.Nack)
}
