package nodelimit

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
)

// Split divides an amount of memory equally among users that can give it up at any time.
type Split struct {
	Limit int // 0: none

	users []Shrinker
}

// Shrinker is a user of a Split.
type Shrinker interface {
	// Shrink frees what the user holds beyond Split.Share.
	Shrink()
}

// Share returns the amount for each user.
func (s *Split) Share() int {
	if s.Limit == 0 {
		return math.MaxInt
	}
	return s.Limit / max(1, len(s.users))
}

// Join adds a user, and shrinks the others at once.
func (s *Split) Join(u Shrinker) {
	others := s.users
	s.users = append(s.users, u)
	for _, other := range others {
		other.Shrink()
	}
}

// Leave removes a user.
func (s *Split) Leave(u Shrinker) {
	s.users = slices.DeleteFunc(s.users, func(o Shrinker) bool { return o == u })
}

// Scheduling has the limits that the scheduled messages of all topics share at a node.
type Scheduling struct {
	Windows   Split  // bytes of the messages that are due next
	Reads     Budget // reads in progress
	Transfers Budget // bytes of the messages that are being released or copied
}

// Audit checks the limits. The users of Windows check their own shares.
func (s *Scheduling) Audit(a *audit.Report) {
	s.Reads.Audit(a, "reads of scheduled messages")
	s.Transfers.Audit(a, "bytes of scheduled messages in transit")
}
