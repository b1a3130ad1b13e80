package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// TimeSpan bounds the timestamps of the messages at the offsets [From, To). Times are in milliseconds.
type TimeSpan struct {
	From, To model.Offset
	Max      int64  // no timestamp is higher
	MaxAhead int64  // no timestamp is further ahead of its append time; it can be negative
	Bytes    uint64 // of the batches without compression; an estimate
}

// FindTimeSpan asks a partition's leader which offsets of [From, To) a lookup by timestamp has to read next.
type FindTimeSpan struct {
	From, To model.Offset
	AtLeast  int64   // the timestamp
	Highest  bool    // the span with the highest bound is wanted instead of the first one
	Skip     []Range // ascending; their partition is 0
}

// FoundTimeSpan is the response to FindTimeSpan. From equals To if no message can have the timestamp.
type FoundTimeSpan struct {
	From, To model.Offset
	Indexed  bool
	Max      int64      // as in TimeSpan; math.MaxInt64 unless Indexed
	Appended model.Wall // messages that were appended earlier have lower timestamps; 0: unknown
}

// IndexTimeSpans gives a partition's leader the bounds that a lookup has found. The response does not wait for
// their replication, because a lost bound costs only another read.
type IndexTimeSpans struct {
	Spans []TimeSpan // ascending
}

// Kind implements Request.
func (m *FindTimeSpan) Kind() Kind { return kindOf(m) }

// Kind implements Response.
func (m *FoundTimeSpan) Kind() Kind { return kindOf(m) }

// Kind implements Request.
func (m *IndexTimeSpans) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *FindTimeSpan) Code(c *wire.Codec) {
	wire.Uint(c, &m.From)
	wire.Uint(c, &m.To)
	wire.Int(c, &m.AtLeast)
	c.Bool(&m.Highest)
	wire.Slice(c, &m.Skip, codeRange)
}

// Code implements wire.Coder.
func (m *FoundTimeSpan) Code(c *wire.Codec) {
	wire.Uint(c, &m.From)
	wire.Uint(c, &m.To)
	c.Bool(&m.Indexed)
	wire.Int(c, &m.Max)
	wire.Int(c, &m.Appended)
}

// Code implements wire.Coder.
func (m *IndexTimeSpans) Code(c *wire.Codec) { CodeTimeSpans(c, &m.Spans) }

// CodeTimeSpans encodes or decodes a list of spans.
func CodeTimeSpans(c *wire.Codec, spans *[]TimeSpan) {
	wire.Slice(c, spans, func(c *wire.Codec, s *TimeSpan) {
		wire.Uint(c, &s.From)
		wire.Uint(c, &s.To)
		wire.Int(c, &s.Max)
		wire.Int(c, &s.MaxAhead)
		wire.Uint(c, &s.Bytes)
	})
}

func appendedFields() tagged.Fields[any] {
	field := from(func(r *Appended) *bool { return &r.LogAppendTime })
	return tagged.Of(tagged.Value(1, "LogAppendTime", compat.V5, field, (*wire.Codec).Bool), repeatsField())
}
