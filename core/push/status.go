package push

import "github.com/tapedeck/tapedeck/core/model"

// Status describes a worker since it started.
type Status struct {
	Paused      bool       // the latest request has failed, and has delayed all further ones
	NextRequest model.Mono // while paused, the earliest time of the next request
	Failing     bool       // the latest request failed
	Blocked     string     // why the worker cannot pull; empty if it can

	InFlight int
	Requests [Ambiguous + 1]uint64 // completed, by Result

	LastError                   string
	LastErrorAt, LastAcceptedAt model.Mono // valid if LastError is set, or a request was accepted
}

// Status returns the current status.
func (w *Worker) Status() Status {
	s := w.status
	s.NextRequest = w.backoff.until
	s.Paused = s.NextRequest > max(s.LastErrorAt, s.LastAcceptedAt)
	s.InFlight = w.inFlight
	return s
}

func (s *Status) recordRequest(now model.Mono, o Outcome) {
	if s.Requests[o.Result]++; o.Result == Accepted {
		s.Failing, s.LastAcceptedAt = false, now
	} else {
		s.recordError(now, o.Error)
	}
}

func (s *Status) recordError(now model.Mono, text string) {
	s.Failing, s.LastError, s.LastErrorAt = true, text, now
}
