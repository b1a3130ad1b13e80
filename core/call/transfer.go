package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Transfer closes offsets of a partition and, in the same log entry, commits it to append batches
// to other partitions exactly once. Every offset is open until a transfer closes it.
//
// A transfer with batches is refused while an earlier one is being sent, and unless all its offsets
// are open. It is answered once its batches are stored.
type Transfer struct {
	Offsets []model.Offset
	Below   model.Offset // all lower offsets are closed too
	Again   bool         // accept offsets that are closed already
	Batches []Outgoing
	Catalog uint64 // a catalog version that has the batches' topics

	// Letters are the dead letters that the batches copy. They too must be open, and stay so until the batches are stored.
	Letters   []CopiedLetter
	Dismisses bool // Offsets are dead letters that need no redrive
}

// CopiedLetter is a dead letter, and the destination of its copy.
type CopiedLetter struct {
	Offset    model.Offset
	Topic     model.TopicID
	Partition model.Partition
}

// CodeCopiedLetter encodes or decodes a CopiedLetter.
func CodeCopiedLetter(c *wire.Codec, l *CopiedLetter) {
	wire.Uint(c, &l.Offset)
	wire.Uint(c, &l.Topic)
	wire.Uint(c, &l.Partition)
}

// TransferFields lists the tagged fields of a Transfer. A partition's command shares their tags.
func TransferFields() tagged.Fields[*Transfer] {
	codeLetters := func(c *wire.Codec, letters *[]CopiedLetter) { wire.Slice(c, letters, CodeCopiedLetter) }
	return tagged.Of(
		tagged.List(60, LetterStates, compat.V8, func(m *Transfer) *[]CopiedLetter { return &m.Letters }, codeLetters),
		tagged.Value(61, LetterStates, compat.V8, func(m *Transfer) *bool { return &m.Dismisses }, (*wire.Codec).Bool))
}

func transferFields() tagged.Fields[any] {
	return tagged.Within(from(func(m *Transfer) *Transfer { return m }), TransferFields())
}

// Outgoing is a batch without a producer, and its destination.
type Outgoing struct {
	Topic     model.TopicID
	Partition model.Partition
	Batch     []byte
}

// Transferred answers Transfer with those of its Offsets that were open.
type Transferred struct{ Closed []model.Offset }

// ListOpen asks a partition's leader, linearizably, for open offsets.
type ListOpen struct {
	From, To model.Offset   // To is 0 for the end of the log
	Retained bool           // raise From to the log start
	Limit    uint32         // list this many offsets of the range
	Among    []model.Offset // also list those of these that are open and in the range
	// Lost makes the response list and count only the scheduled messages that are in lost objects, whatever the range.
	Lost bool
	// DeadLetters asks for OpenOffsets.DeadLetters, whatever the range.
	DeadLetters bool
	States      bool // asks for OpenOffsets.States
}

func listOpenFields() tagged.Fields[any] {
	lost := from(func(m *ListOpen) *bool { return &m.Lost })
	letters := from(func(m *ListOpen) *bool { return &m.DeadLetters })
	states := from(func(m *ListOpen) *bool { return &m.States })
	return tagged.Of(
		tagged.Value(60, LetterStates, compat.V8, states, (*wire.Codec).Bool),
		tagged.Value(1, "listing lost scheduled messages", compat.V4, lost, (*wire.Codec).Bool),
		tagged.Value(50, countingDeadLetters, compat.V7, letters, (*wire.Codec).Bool))
}

func openOffsetsFields() tagged.Fields[any] {
	letters := from(func(m *OpenOffsets) *DeadLetterStatus { return &m.DeadLetters })
	states := from(func(m *OpenOffsets) *[]LetterState { return &m.States })
	codeStates := func(c *wire.Codec, states *[]LetterState) { wire.Slice(c, states, wire.Uint[LetterState]) }
	return tagged.Of(
		tagged.Value(50, countingDeadLetters, compat.V7, letters, codeDeadLetterStatus),
		tagged.List(60, LetterStates, compat.V8, states, codeStates))
}

// OpenOffsets answers ListOpen.
type OpenOffsets struct {
	Offsets       []model.Offset
	Count         uint64 // of the whole range
	LogStart, End model.Offset
	Sending       bool   // a transfer's batches are not all stored yet
	Problem       string // why transfers make no progress, if they do not
	DeadLetters   DeadLetterStatus
	States        []LetterState // one for each offset of Among
}

// CreateStaging is the metadata command that gives a topic its staging topic, unless it has one.
type CreateStaging struct{ Topic model.TopicID }

// Kind implements Request.
func (m *Transfer) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *Transferred) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *ListOpen) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *OpenOffsets) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *CreateStaging) Kind() Kind { return kindOf(m) }

func codeOffsets(c *wire.Codec, offsets *[]model.Offset) {
	wire.Slice(c, offsets, wire.Uint[model.Offset])
}

// Code implements wire.Coder.
func (m *Transfer) Code(c *wire.Codec) {
	codeOffsets(c, &m.Offsets)
	wire.Uint(c, &m.Below)
	c.Bool(&m.Again)
	wire.Slice(c, &m.Batches, CodeOutgoing)
	wire.Uint(c, &m.Catalog)
}

// CodeOutgoing encodes or decodes an Outgoing.
func CodeOutgoing(c *wire.Codec, o *Outgoing) {
	wire.Uint(c, &o.Topic)
	wire.Uint(c, &o.Partition)
	c.Bytes(&o.Batch)
}

// Code implements wire.Coder.
func (m *Transferred) Code(c *wire.Codec) { codeOffsets(c, &m.Closed) }

// Code implements wire.Coder.
func (m *ListOpen) Code(c *wire.Codec) {
	wire.Uint(c, &m.From)
	wire.Uint(c, &m.To)
	c.Bool(&m.Retained)
	wire.Uint(c, &m.Limit)
	codeOffsets(c, &m.Among)
}

// Code implements wire.Coder.
func (m *OpenOffsets) Code(c *wire.Codec) {
	codeOffsets(c, &m.Offsets)
	wire.Uint(c, &m.Count)
	wire.Uint(c, &m.LogStart)
	wire.Uint(c, &m.End)
	c.Bool(&m.Sending)
	wire.String(c, &m.Problem)
}

// Code implements wire.Coder.
func (m *CreateStaging) Code(c *wire.Codec) { wire.Uint(c, &m.Topic) }
