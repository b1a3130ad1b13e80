package call

import (
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Append asks a partition's leader to append one batch. The batch's stamp area
// is overwritten in place by the leader: the caller hands the bytes over.
type Append struct {
	Batch []byte // unstamped, checked by the gateway (batch.Parse)
	Start bool   // the producer accepts to start anew after SEQUENCE_UNKNOWN
	// IDs lists the messages that are dropped if the partition remembers their ID. It needs cluster version 8.
	IDs batch.IDList
}

// Appended answers Append.
type Appended struct {
	Base       model.Offset
	AppendTime model.Wall
	Duplicate  bool
	// LogAppendTime says that AppendTime is the timestamp of the messages; see batch.StampLogAppendTime.
	LogAppendTime bool
	// Repeats were dropped for their IDs. Base is the offset of the first other message; see batch.Locate.
	Repeats []batch.Repeat
}

// Read asks for stored batches from Offset on. Any replica serves what is below
// its applied high watermark; only a leader past its own-term gate answers
// OFFSET_TOO_OLD or OFFSET_TOO_NEW, waits, or says HighWatermark and LogStart.
type Read struct {
	Offset   model.Offset
	MaxBytes uint32
	Wait     time.Duration // long-poll when Offset is the high watermark
	Leader   bool          // only a leader may answer: HighWatermark and LogStart are wanted
	Filter   string        // which messages are wanted, in the language of core/filter; empty: all

	// MaxMessages ends the read with the batch that reaches Offset+MaxMessages; 0: no limit.
	// It selects the kind, which needs cluster version 3.
	MaxMessages uint32
	// Stored also reads messages that were deleted but are still in segments, which replicas copy and
	// repair whole. It selects the kind, which needs cluster version 3. A FollowerRead cannot have it.
	Stored bool
	// Unjoined lets the result have Cached instead of Run. It is not sent to other nodes.
	Unjoined bool
	// Matches lets a read with a filter end inside a large batch, once it has found that many wanted messages.
	// 0 means no limit. It is not sent to other nodes.
	Matches uint32
	// Unconfirmed lets a leader return an empty result without a quorum round. The result may then be stale, so it
	// suits a caller that will read again. It needs cluster version 4.
	Unconfirmed bool
}

// readFields returns the tagged fields of a Read or a FollowerRead.
func readFields[T any](read func(*T) *Read) tagged.Fields[any] {
	unconfirmed := from(func(m *T) *bool { return &read(m).Unconfirmed })
	return tagged.Of(tagged.Value(1, "an unconfirmed read", compat.V4, unconfirmed, (*wire.Codec).Bool))
}

// ReadResult answers Read. Run is stamped batches laid end to end; the first may
// begin below the offset asked for. With a filter Run lacks the batches that hold
// nothing wanted, and Filtered says what of [Offset, Next) is not wanted. It also lists the offsets
// that compaction has removed.
type ReadResult struct {
	Run           []byte
	Filtered      []Range      // ascending; their partition is left 0
	Next          model.Offset // after the last batch read; the offset asked for when there is none
	HighWatermark model.Offset
	LogStart      model.Offset
	// Cached holds the batches instead of Run, without a copy. It is encoded as Run.
	Cached wire.Pieces
	// Compressed says that compaction has stored the batches in a compressed chunk.
	Compressed bool
}

func readResultFields() tagged.Fields[any] {
	compressed := from(func(m *ReadResult) *bool { return &m.Compressed })
	return tagged.Of(tagged.Value(1, "the compression of a chunk", compat.V4, compressed, (*wire.Codec).Bool))
}

// Size returns the bytes of the batches.
func (m *ReadResult) Size() int { return len(m.Run) + m.Cached.Len() }

// IsGap reports whether a read without a filter began among the offsets that a recovery has skipped. They end at Next.
func (m *ReadResult) IsGap() bool { return m.Size() == 0 && len(m.Filtered) > 0 }

// Batches returns the batches, as batch.SplitShared does.
func (m *ReadResult) Batches() ([]batch.View, error) {
	if m.Cached == nil {
		return batch.SplitShared(m.Run)
	}
	views := make([]batch.View, len(m.Cached))
	for i, b := range m.Cached {
		views[i] = b
	}
	return views, nil
}

// Locate asks, linearizably, where earliest, latest or a moment is: for a moment
// the first offset whose append time is at least it, the end when there is none.
// Kind StartOffsets asks for nothing but the bounds and the age of the message
// at Offset, which is first moved into [log start, high watermark].
type Locate struct {
	Where  model.Start
	Offset model.Offset // with StartOffsets
}

// Located answers Locate.
type Located struct {
	Offset        model.Offset
	HighWatermark model.Offset
	LogStart      model.Offset
	Bytes         uint64
	// OldestTime is the append time of the batch at Offset; 0 when there is none.
	OldestTime model.Wall
	// Missing are nodes whose replicas lack something, are damaged, or are not heard.
	Missing []model.NodeID
	// Warnings describe background work that has paused or failed. They need cluster version 5.
	Warnings []string
	// RemembersIDs says that the partition would drop the repeat of some message ID. It needs cluster version 8.
	RemembersIDs bool
	// Gaps are not sent to other nodes. A gateway adds those that it needs, and lowers HighWatermark and Offset to the
	// start of one that ends the log.
	Gaps Gaps
}

// LastPosition returns the highest valid position of a reader. It exceeds HighWatermark if a gap ends the log.
func (m *Located) LastPosition() model.Offset { return m.Gaps.Skip(m.HighWatermark) }

func locatedFields() tagged.Fields[any] {
	warnings := from(func(m *Located) *[]string { return &m.Warnings })
	code := func(c *wire.Codec, list *[]string) { wire.Slice(c, list, wire.String[string]) }
	return tagged.Of(tagged.List(1, "the warnings of a partition", compat.V5, warnings, code), remembersIDsField())
}

// Fence bars epochs of a producer older than Epoch from this partition.
type Fence struct {
	Producer model.ProducerID
	Epoch    model.Epoch
}

// Kinds of partition calls.
func (m *Append) Kind() Kind     { return kindOf(m) }
func (m *Appended) Kind() Kind   { return kindOf(m) }
func (m *ReadResult) Kind() Kind { return kindOf(m) }
func (m *Locate) Kind() Kind     { return kindOf(m) }
func (m *Located) Kind() Kind    { return kindOf(m) }
func (m *Fence) Kind() Kind      { return kindOf(m) }

// Kind implements Request.
func (m *Read) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *Append) Code(c *wire.Codec) {
	c.Bytes(&m.Batch)
	c.Bool(&m.Start)
}

// Code implements wire.Coder.
func (m *Appended) Code(c *wire.Codec) {
	wire.Uint(c, &m.Base)
	wire.Int(c, &m.AppendTime)
	c.Bool(&m.Duplicate)
}

// Code implements wire.Coder.
func (m *Read) Code(c *wire.Codec) {
	wire.Uint(c, &m.Offset)
	wire.Uint(c, &m.MaxBytes)
	c.Duration(&m.Wait)
	c.Bool(&m.Leader)
	wire.String(c, &m.Filter)
	if m.MaxMessages != 0 || m.Stored {
		if wire.Uint(c, &m.MaxMessages); m.MaxMessages == 0 && !m.Stored {
			c.Fail(errors.New("a read with a message count asks for no message"))
		}
	}
}

// Code implements wire.Coder.
func (m *ReadResult) Code(c *wire.Codec) {
	if m.Cached != nil && !c.Decoding {
		c.Concat(m.Cached)
	} else {
		c.Bytes(&m.Run)
	}
	wire.Slice(c, &m.Filtered, codeRange)
	wire.Uint(c, &m.Next)
	wire.Uint(c, &m.HighWatermark)
	wire.Uint(c, &m.LogStart)
}

// Code implements wire.Coder.
func (m *Locate) Code(c *wire.Codec) {
	codeStart(c, &m.Where)
	wire.Uint(c, &m.Offset)
}

func codeStart(c *wire.Codec, v *model.Start) {
	wire.Uint(c, &v.Kind)
	wire.Int(c, &v.Time)
}

// Code implements wire.Coder.
func (m *Located) Code(c *wire.Codec) {
	wire.Uint(c, &m.Offset)
	wire.Uint(c, &m.HighWatermark)
	wire.Uint(c, &m.LogStart)
	wire.Uint(c, &m.Bytes)
	wire.Int(c, &m.OldestTime)
	wire.Slice(c, &m.Missing, wire.String[model.NodeID])
}

// Code implements wire.Coder.
func (m *Fence) Code(c *wire.Codec) {
	wire.Uint(c, &m.Producer)
	wire.Uint(c, &m.Epoch)
}
