package timeindex

import (
	"errors"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Apply depends on these limits, so a change needs a new cluster version.
const (
	spanBytes = 4 << 20
	maxSpans  = 1024
)

// Index is a partition's spans. The zero value is empty.
type Index struct{ Spans []call.TimeSpan }

// Code implements wire.Coder.
func (x *Index) Code(c *wire.Codec) { CodeSpans(c, &x.Spans) }

// CodeSpans encodes or decodes valid spans.
func CodeSpans(c *wire.Codec, spans *[]call.TimeSpan) {
	call.CodeTimeSpans(c, spans)
	if c.Decoding && !Valid(*spans) {
		c.Fail(errors.New("the spans of the time index do not ascend"))
	}
}

// Valid reports whether the spans ascend without overlaps, and none is empty.
func Valid(spans []call.TimeSpan) bool {
	var end model.Offset
	for _, s := range spans {
		if s.From < end || s.To <= s.From {
			return false
		}
		end = s.To
	}
	return true
}

// Append adds the log's newest batch, if its stamp has a bound.
func (x *Index) Append(v batch.View, startsSegment bool) {
	bound, ok := v.TimestampBound()
	if !ok {
		return
	}
	s := call.TimeSpan{From: v.Base(), To: v.Next(), Max: bound, MaxAhead: ahead(bound, v),
		Bytes: uint64(v.ExpandedSize())}
	if startsSegment {
		x.Spans = append(x.Spans, s)
	} else {
		x.Spans = appendSpan(x.Spans, s, spanBytes)
	}
	x.shrink()
}

// ahead returns how far a timestamp is ahead of its batch's append time.
func ahead(millis int64, v batch.View) int64 { return subtract(millis, kafka.Millis(v.AppendTime())) }

// subtract returns a-b, or the nearest value if that overflows.
func subtract(a, b int64) int64 {
	difference := a - b
	switch {
	case b > 0 && difference > a:
		return math.MinInt64
	case b < 0 && difference < a:
		return math.MaxInt64
	}
	return difference
}

// appendSpan merges s into the last span if it continues that and both fit into maxBytes.
func appendSpan(spans []call.TimeSpan, s call.TimeSpan, maxBytes uint64) []call.TimeSpan {
	if len(spans) == 0 {
		return append(spans, s)
	}
	last := &spans[len(spans)-1]
	if last.To != s.From || last.Bytes+s.Bytes > maxBytes {
		return append(spans, s)
	}
	last.To = s.To
	last.Max = max(last.Max, s.Max)
	last.MaxAhead = max(last.MaxAhead, s.MaxAhead)
	last.Bytes += s.Bytes
	return spans
}

// shrink keeps the index within maxSpans. It frees at least a quarter of them, so it rarely has work.
func (x *Index) shrink() {
	if len(x.Spans) <= maxSpans {
		return
	}
	var total uint64
	for _, s := range x.Spans {
		total += s.Bytes
	}
	// Afterwards any two adjacent spans exceed the limit, so about two thirds of maxSpans remain at most.
	limit := total / (maxSpans / 3)
	var merged []call.TimeSpan
	for _, s := range x.Spans {
		merged = appendSpan(merged, s, limit)
	}
	if len(merged) > maxSpans*3/4 {
		// Gaps have prevented the merges. Fewer than half of maxSpans can be larger than this.
		small := total / (maxSpans / 2)
		merged = slices.DeleteFunc(merged, func(s call.TimeSpan) bool { return s.Bytes <= small })
	}
	x.Spans = merged
}

// Set replaces the bounds of the offsets that valid spans cover. It ignores those outside the log, [start, next).
func (x *Index) Set(spans []call.TimeSpan, start, next model.Offset) {
	var result []call.TimeSpan
	var done model.Offset
	for _, s := range within(spans, start, next) {
		result = append(result, within(x.Spans, done, s.From)...)
		result = append(result, s)
		done = s.To
	}
	x.Spans = append(result, within(x.Spans, done, next)...)
	x.shrink()
}

// Trim forgets the offsets below the log start.
func (x *Index) Trim(start model.Offset) {
	if len(x.Spans) > 0 && x.Spans[0].From < start {
		x.Spans = within(x.Spans, start, math.MaxUint64)
	}
}

// Below returns a copy of the index of the offsets below end.
func (x *Index) Below(end model.Offset) *Index { return &Index{Spans: within(x.Spans, 0, end)} }

// endingAfter returns the spans from the one that holds or follows an offset on.
func endingAfter(spans []call.TimeSpan, o model.Offset) []call.TimeSpan {
	return spans[sort.Search(len(spans), func(i int) bool { return spans[i].To > o }):]
}

// within returns copies of the parts of the spans that lie in [from, to).
func within(spans []call.TimeSpan, from, to model.Offset) (parts []call.TimeSpan) {
	for _, s := range endingAfter(spans, from) {
		part := s
		part.From, part.To = max(s.From, from), min(s.To, to)
		if part.From >= part.To {
			break
		}
		high, low := bits.Mul64(s.Bytes, uint64(part.To-part.From))
		part.Bytes, _ = bits.Div64(high, low, uint64(s.To-s.From))
		parts = append(parts, part)
	}
	return parts
}

// Find answers a request about a log that begins at start. It sets Appended only in a span of more than
// largeBytes, because a search by append time costs a read too.
func (x *Index) Find(req *call.FindTimeSpan, start model.Offset, largeBytes uint64) *call.FoundTimeSpan {
	found := &call.FoundTimeSpan{}
	skip := req.Skip
	for at := max(req.From, start); at < req.To; {
		end := req.To
		if len(skip) > 0 {
			if skip[0].From <= at {
				at = max(at, skip[0].To)
				skip = skip[1:]
				continue
			}
			end = min(end, skip[0].From)
		}
		s, indexed := x.spanAt(at)
		end = min(end, s.To)
		isBetter := found.From == found.To || s.Max > found.Max // of equal bounds, the first one wins
		if s.Max >= req.AtLeast && isBetter {
			*found = call.FoundTimeSpan{From: at, To: end, Indexed: indexed, Max: s.Max}
			if !req.Highest {
				if s.Bytes > largeBytes {
					found.Appended = kafka.Wall(max(0, subtract(req.AtLeast, s.MaxAhead)))
				}
				break
			}
		}
		at = end
	}
	return found
}

// spanAt returns the span that holds an offset, or else the gap from the offset on.
func (x *Index) spanAt(o model.Offset) (s call.TimeSpan, indexed bool) {
	gap := call.TimeSpan{From: o, To: math.MaxUint64, Max: math.MaxInt64}
	later := endingAfter(x.Spans, o)
	if len(later) == 0 {
		return gap, false
	}
	if later[0].From <= o {
		return later[0], true
	}
	gap.To = later[0].From
	return gap, false
}
