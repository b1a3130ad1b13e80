package breaker

import (
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

const (
	// Threshold is how many different messages must fail without a success before the breaker opens.
	Threshold = 5
	// Budget is how many messages may be dead-lettered without a success.
	Budget = 10
)

// Streak lists the different messages that have failed since the last success, up to Threshold.
type Streak []call.PartitionOffset

// Add notes a failure.
func (s *Streak) Add(m call.PartitionOffset) {
	if len(*s) < Threshold && !slices.Contains(*s, m) {
		*s = append(*s, m)
	}
}

// State is the replicated part of a breaker. The zero value is a breaker that is turned off.
type State struct {
	Enabled  bool
	Open     bool
	OpenedAt model.Wall // by the log's age clock

	streak  Streak
	spent   uint32 // of the budget
	forced  uint32 // the part of spent that the open breaker has dead-lettered
	refused bool   // a last attempt was not counted, because the budget is spent
}

// Failure is the end of a delivery without an ack.
type Failure struct {
	Message call.PartitionOffset
	// Final means that the message is dead-lettered if this failure uses an attempt.
	Final bool
	// Inconclusive means that it is no sign of an outage, for example because later messages have succeeded.
	Inconclusive bool
}

// Fail records a failure, and reports whether it uses an attempt.
func (s *State) Fail(f Failure) (usesAttempt bool) {
	if !s.Enabled {
		return true
	}
	if s.Open {
		return false
	}
	if !f.Inconclusive {
		s.streak.Add(f.Message)
	}
	if !f.Final {
		return true
	}
	if !f.Inconclusive && len(s.streak) >= Threshold {
		return false // the next success, or the opening, decides
	}
	if s.spent >= Budget {
		s.refused = true
		return false
	}
	s.spent++
	return true
}

// Succeed records an ack. It has no effect on an open breaker, which waits for Close.
func (s *State) Succeed() {
	if !s.Open {
		s.Close()
	}
}

// Tripping reports whether a closed breaker should open unless a success follows soon.
func (s State) Tripping() bool { return !s.Open && (len(s.streak) >= Threshold || s.refused) }

// Trip opens the breaker if it is still tripping.
func (s *State) Trip(now model.Wall) {
	if s.Tripping() {
		s.Open = true
		s.OpenedAt = now
	}
}

// Close follows a success. It refills the budget.
func (s *State) Close() { *s = State{Enabled: s.Enabled} }

// Force spends the budget on a message that blocks all others. It reports false if the breaker may not.
func (s *State) Force() bool {
	if !s.Open || s.spent >= Budget {
		return false
	}
	s.spent++
	s.forced++
	return true
}

// BudgetLeft returns how many more messages may be dead-lettered before a success.
func (s State) BudgetLeft() uint32 { return Budget - s.spent }

// Code implements wire.Coder.
func (s *State) Code(c *wire.Codec) {
	if c.Bool(&s.Enabled); !s.Enabled {
		return
	}
	c.Bool(&s.Open)
	wire.Int(c, &s.OpenedAt)
	wire.Slice(c, (*[]call.PartitionOffset)(&s.streak), func(c *wire.Codec, m *call.PartitionOffset) {
		wire.Uint(c, &m.Partition)
		wire.Uint(c, &m.Offset)
	})
	wire.Uint(c, &s.spent)
	wire.Uint(c, &s.forced)
	c.Bool(&s.refused)
	if s.spent > Budget || s.forced > s.spent || len(s.streak) > Threshold {
		c.Fail(fmt.Errorf("a circuit breaker has %d failed messages and %d dead letters, %d of them forced",
			len(s.streak), s.spent, s.forced))
	}
}
