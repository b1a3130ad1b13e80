package gaps

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Unit divides the end of every gap, and is less than its length. It is 23 days of 50,000 messages per second.
const Unit model.Offset = 100_000_000_000

// MayEndAt reports whether a gap can end at an offset.
func MayEndAt(offset model.Offset) bool { return offset >= Unit && offset%Unit == 0 }

func roundDown(offset model.Offset) model.Offset { return offset - offset%Unit }

// Log is the offsets [Start, Next) of a partition, as its leader reports them.
type Log struct{ Start, Next model.Offset }

// Search is what is known of one partition's gaps. A nil Search has none.
type Search struct {
	first    model.Offset // the multiple of Unit at which it began
	boundary model.Offset // the highest multiple that is not examined yet; 0: none is left
	found    call.Gaps    // all that end above boundary

	// While isBisecting, the offsets [high, boundary) have no message, and the last one before them is at low-1 or later.
	isBisecting bool
	low, high   model.Offset
}

// Found returns the known gaps that end within a log. The caller must not change them.
func (s *Search) Found(log Log) call.Gaps {
	if s == nil {
		return nil
	}
	first := slices.IndexFunc(s.found, func(gap call.Range) bool { return gap.To > log.Start })
	if first < 0 {
		return nil
	}
	return s.found[first:]
}

// NextRead returns nil once Found has the gaps from an offset on, and the one at the end of the log.
func (s *Search) NextRead(log Log, from model.Offset) *call.Read {
	if s == nil || s.boundary <= log.Start {
		return nil
	}
	// Two recoveries without a message between them leave two batches, which are one gap.
	mayExtendLastGap := s.boundary == s.found.HighWatermark(log.Start, log.Next)
	if s.boundary <= from && !mayExtendLastGap {
		return nil
	}
	return new(s.read())
}

func (s *Search) read() call.Read {
	if s.isBisecting {
		return call.Read{Offset: s.low + (s.high-s.low)/2, MaxBytes: 1}
	}
	return call.Read{Offset: s.boundary - 1, MaxBytes: 1, Stored: true}
}

// Take advances the search by the outcome of a NextRead. It returns an error if that has told nothing.
func (s *Search) Take(req *call.Read, resp call.Response, err *model.Error) *model.Error {
	if *req != s.read() {
		return nil // another request was faster
	}
	if err != nil {
		return s.takeRefusal(err)
	}
	result := resp.(*call.ReadResult)
	if s.isBisecting {
		s.takeCompacted(req.Offset, result)
		return nil
	}
	stored, parseErr := batch.ParseHeader(result.Run)
	switch {
	case parseErr != nil:
		return model.Errorf(model.Unavailable, "offset %d is not readable yet; try again", req.Offset)
	case stored.IsGap():
		s.record(stored.Base(), stored.Next())
	default:
		s.boundary -= Unit
	}
	return nil
}

// takeRefusal goes on after a read of an offset that is deleted, or that only the compacted messages cover.
func (s *Search) takeRefusal(refusal *model.Error) *model.Error {
	if refusal.Reason != model.ReasonOffsetTooOld {
		return refusal
	}
	if !s.isBisecting {
		s.isBisecting = true
		s.high = s.boundary
	}
	s.low = min(refusal.Start, s.high)
	s.endBisection()
	return nil
}

func (s *Search) takeCompacted(offset model.Offset, result *call.ReadResult) {
	nextMessage := offset
	if len(result.Filtered) > 0 && result.Filtered[0].From <= offset {
		nextMessage = result.Filtered[0].To
	}
	if nextMessage >= s.high {
		s.high = offset
	} else {
		s.low = nextMessage + 1
	}
	s.endBisection()
}

func (s *Search) endBisection() {
	if s.low < s.high {
		return
	}
	s.isBisecting = false
	if s.high < s.boundary {
		s.record(s.high, s.boundary)
	} else {
		s.boundary -= Unit
	}
}

// record adds a gap below the known ones. It makes a new list, because responses share the old one.
func (s *Search) record(from, to model.Offset) {
	later := s.found
	if len(later) > 0 && later[0].From <= to {
		to = later[0].To
		later = later[1:]
	}
	s.found = append(call.Gaps{{From: from, To: to}}, later...)
	s.boundary = roundDown(from)
}
