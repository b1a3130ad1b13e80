package call

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// MessageIDs is the feature that a publish with an ID needs.
var MessageIDs = compat.Feature{Name: "a message ID", Since: compat.V8}

// ReasonDecompress refuses an Append that the gateway must send again without compression. No client sees it.
const ReasonDecompress model.Reason = "DECOMPRESS"

func appendFields() tagged.Fields[any] {
	ids := from(func(r *Append) *batch.IDList { return &r.IDs })
	return tagged.Of(tagged.List(1, MessageIDs.Name, MessageIDs.Since, ids, CodeIDs))
}

func repeatsField() tagged.Field[any] {
	repeats := from(func(r *Appended) *[]batch.Repeat { return &r.Repeats })
	return tagged.List(2, MessageIDs.Name, MessageIDs.Since, repeats, CodeRepeats)
}

func remembersIDsField() tagged.Field[any] {
	remembers := from(func(r *Located) *bool { return &r.RemembersIDs })
	return tagged.Value(2, MessageIDs.Name, MessageIDs.Since, remembers, (*wire.Codec).Bool)
}

// CodeIDs encodes or decodes a list of IDs. A decoded one aliases the input.
func CodeIDs(c *wire.Codec, ids *batch.IDList) { c.Bytes((*[]byte)(ids)) }

// CodeRepeats encodes or decodes the repeats of a batch.
func CodeRepeats(c *wire.Codec, repeats *[]batch.Repeat) {
	wire.Slice(c, repeats, func(c *wire.Codec, r *batch.Repeat) {
		wire.Uint(c, &r.Index)
		wire.Uint(c, &r.Offset)
	})
}
