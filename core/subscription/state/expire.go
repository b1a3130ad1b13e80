package state

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// UseCommand takes in that a definition was changed or made again, or records other use.
type UseCommand struct {
	ID      model.SubscriptionID
	Changed uint64
}

// ExpireCommand ends a subscription that was not used for so long, if it was not.
type ExpireCommand struct {
	ID      model.SubscriptionID
	Changed uint64
	Unused  time.Duration
}

func (*UseCommand) Kind() Kind    { return KindUse }
func (*ExpireCommand) Kind() Kind { return KindExpire }

// Code implements wire.Coder.
func (v *UseCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Changed)
}

// Code implements wire.Coder.
func (v *ExpireCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	wire.Uint(c, &v.Changed)
	c.Duration(&v.Unused)
}

// use finds a subscription for what somebody asks of it; nil: there is none.
func (s *State) use(id model.SubscriptionID) *Subscription {
	sub := s.subscriptions[id]
	if sub != nil {
		sub.used = s.clock.Aged
	}
	return sub
}

// UnusedAt says how long nobody used a subscription when the age clock shows aged.
// Whoever is a member uses it, and a dead letter on its way is still to arrive. A paused one waits for its operator.
func (s *Subscription) UnusedAt(aged model.Wall) time.Duration {
	moving := func(p Partition) bool { return p.letters.move != nil }
	if len(s.members) > 0 || s.pause.On || slices.ContainsFunc(s.partitions, moving) {
		return 0
	}
	return time.Duration(aged - s.used)
}

func (v *UseCommand) apply(s *State) Outcome {
	if sub := s.use(v.ID); sub != nil && v.Changed > sub.changed {
		sub.changed, sub.ending = v.Changed, false
	}
	return Outcome{}
}

func (v *ExpireCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub != nil && sub.changed == v.Changed && sub.UnusedAt(s.clock.Aged) >= v.Unused {
		sub.ending = true
	}
	return Outcome{}
}
