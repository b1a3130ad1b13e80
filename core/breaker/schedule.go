package breaker

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// MaxProbeInterval bounds the time between two probes, and so the time to notice that an outage has ended.
const MaxProbeInterval = 10 * time.Second

// Schedule spaces the probes of an open breaker. The zero value is that of a closed one.
type Schedule struct {
	Interval time.Duration // the latest one
	Next     model.Mono    // the earliest time of the next probe
}

// Active reports whether the breaker is open.
func (s *Schedule) Active() bool { return s.Interval > 0 }

// Postpone doubles the interval, which starts at first, and sets the next probe that long after now.
func (s *Schedule) Postpone(now model.Mono, first time.Duration) {
	s.Interval = min(max(2*s.Interval, first), MaxProbeInterval)
	s.Next = now.Add(s.Interval)
}
