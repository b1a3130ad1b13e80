package timeindex

import (
	"cmp"
	"math"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// Target says which message a lookup wants.
type Target struct {
	millis  int64
	nanos   model.Wall // beyond millis
	highest bool
}

// AtEventTime selects the first message whose timestamp is at least t, to the nanosecond.
func AtEventTime(t model.Wall) Target { return Target{millis: kafka.Millis(t), nanos: fraction(t)} }

// AtTimestamp selects the first message whose timestamp is at least so many milliseconds.
func AtTimestamp(millis int64) Target { return Target{millis: millis, nanos: math.MinInt64} }

// AtMaxTimestamp selects the first message with the highest timestamp in milliseconds. As in Kafka, it
// must be at least -1.
func AtMaxTimestamp() Target { return Target{millis: -1, nanos: math.MinInt64, highest: true} }

func fraction(t model.Wall) model.Wall { return t % kafka.Wall(1) }

// reachedBy reports whether a message with the given timestamp is at the target or later.
func (t Target) reachedBy(m *batch.Message, millis int64, appendTime model.Wall) bool {
	if millis != t.millis {
		return millis > t.millis
	}
	exact := cmp.Or(m.EventTime, appendTime)
	if kafka.Millis(exact) != millis { // an attribute has replaced the timestamp
		exact = 0
	}
	return fraction(exact) >= t.nanos
}

// match is a message that reaches a target.
type match struct {
	offset     model.Offset
	millis     int64
	appendTime model.Wall
}

// scan searches the batches of one read. It runs on a worker.
type scan struct {
	target Target
	unpack batch.Unpack
	span   call.TimeSpan // the offsets to search; run sets their bounds
	match  *match
}

func (s *scan) run(views []batch.View) {
	s.span.Max, s.span.MaxAhead = math.MinInt64, math.MinInt64
	for _, v := range views {
		first, end := v.Span(s.span.From, s.span.To)
		if first == end {
			continue
		}
		bound, bounded := v.TimestampBound()
		if !bounded || bound >= s.target.millis {
			bound = s.search(v, first, end)
		}
		s.span.Max = max(s.span.Max, bound)
		s.span.MaxAhead = max(s.span.MaxAhead, ahead(bound, v))
		s.span.Bytes += uint64(v.ExpandedSize())
	}
}

// search looks at the messages [first, end) of a batch, and returns their highest timestamp.
func (s *scan) search(v batch.View, first, end int) int64 {
	highest := int64(math.MinInt64)
	visit := func(i int, m *batch.Message) bool {
		millis := kafka.Timestamp(m, v.AppendTime())
		highest = max(highest, millis)
		isBetter := s.match == nil || (s.target.highest && millis > s.match.millis)
		if isBetter && s.target.reachedBy(m, millis, v.AppendTime()) {
			s.match = &match{offset: v.Base() + model.Offset(i), millis: millis, appendTime: v.AppendTime()}
		}
		return true
	}
	// Release 40f2275 stored batches without decoding them. Such messages too have only an append time.
	if v.HasLogAppendTime() || v.Scan(s.unpack, first, end, visit) != nil {
		visit(first, &batch.Message{}) // the others have the same timestamp
	}
	return highest
}
