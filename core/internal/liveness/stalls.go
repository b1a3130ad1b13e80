package liveness

import "time"

// maxStall is how long heartbeats are repeated for an event loop that completes no step.
const maxStall = 2 * time.Second

// Stalls shares maxStall among stalls that follow each other closely. A loop that completes only one step per second
// would otherwise keep its groups forever. The zero value has had no stall.
type Stalls struct{ debt time.Duration }

// Observe takes the time between two of the loop's own heartbeats. What exceeds the timeout is charged, and a shorter
// time repays as much.
func (s *Stalls) Observe(gap time.Duration, t Timing) {
	if gap > t.Timeout {
		s.debt = min(maxStall, s.debt+gap-t.Timeout)
	} else {
		s.debt = max(0, s.debt-gap)
	}
}

// Limit returns how long the next heartbeats may be repeated.
func (s *Stalls) Limit() time.Duration { return maxStall - s.debt }
