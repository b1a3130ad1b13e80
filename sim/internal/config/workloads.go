package config

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// WorkOptions describe a subscription on the first topic whose members ack and nack
// individual messages.
type WorkOptions struct {
	Shared, KeyOrdered bool
	Attempts           uint32 // deliveries before a message is dead-lettered; 0: no limit
	MemberLimit, Limit uint32 // in-flight limits; 0: the default
	Workers, Consumers int    // members that call the API directly, and that use the client library
	Seekers            int    // clients that seek
	Poison             uint64 // one in this many messages is always nacked; 0: none
	WithoutBreaker     bool
	// Outage is the length of the repeated times in which every message fails; 0: there are none.
	Outage time.Duration
	// Lease is both the ack deadline and the session timeout; 0: as for the other subscriptions.
	// With a long one, only a nack causes a redelivery.
	Lease time.Duration
}

func drawWork(s *random.Stream, o *Options) {
	for range random.Pick(s, 0, 0, 1, 1, 1, 2) {
		w := WorkOptions{Shared: s.IntN(3) > 0, MemberLimit: random.Pick[uint32](s, 0, 5, 20),
			Limit:   random.Pick[uint32](s, 0, 0, 12),
			Workers: random.Pick(s, 1, 2, 3), Consumers: random.Pick(s, 0, 1, 2),
			Seekers: random.Pick(s, 0, 0, 1)}
		w.KeyOrdered = w.Shared && s.IntN(2) == 0
		if w.Attempts = random.Pick[uint32](s, 0, 1, 2, 5); !w.Shared {
			w.Attempts = max(w.Attempts, 2) // in mode ordered it is the dead letters that are of interest
		}
		if w.Attempts > 0 {
			w.Poison = random.Pick[uint64](s, 5, 20)
			w.drawBreaker(s)
		}
		o.Work = append(o.Work, w)
	}
}

// drawBreaker leaves some runs without a breaker, because their histories must count every failure.
func (w *WorkOptions) drawBreaker(s *random.Stream) {
	w.WithoutBreaker = s.IntN(3) == 0
	if !w.WithoutBreaker {
		w.Outage = random.Pick(s, 0, 2*time.Second, 4*time.Second)
	}
}

// command is the options as a line of a scenario.
func (w *WorkOptions) command() string {
	line := words{"work"}
	for _, is := range []struct {
		name string
		on   bool
	}{{"shared", w.Shared}, {"key_ordered", w.KeyOrdered}, {"without_breaker", w.WithoutBreaker}} {
		if is.on {
			line.named(is.name, "true")
		}
	}
	for _, n := range []struct {
		name  string
		value uint64
	}{{"attempts", uint64(w.Attempts)}, {"member_limit", uint64(w.MemberLimit)}, {"limit", uint64(w.Limit)},
		{"workers", uint64(w.Workers)}, {"consumers", uint64(w.Consumers)}, {"seekers", uint64(w.Seekers)},
		{"poison", w.Poison}} {
		if n.value != 0 {
			line.named(n.name, uitoa(n.value))
		}
	}
	if w.Outage > 0 {
		line.named("outage", w.Outage.String())
	}
	if w.Lease > 0 {
		line.named("lease", w.Lease.String())
	}
	return line.String()
}

// GivesBackInOrder says whether there are consumers that nack in mode ordered.
func (o *Options) GivesBackInOrder() bool {
	return slices.ContainsFunc(o.Work, func(w WorkOptions) bool { return !w.Shared && w.Consumers > 0 })
}

// Poisons says whether a message is given back by whoever gets it.
func (w *WorkOptions) Poisons(p model.Partition, o model.Offset) bool {
	return w != nil && w.Poison > 0 && (uint64(o)+uint64(p))%w.Poison == w.Poison-1
}

// drawVisitors gives a quarter of the runs subscriptions that expire.
func drawVisitors(s *random.Stream, o *Options) {
	o.Load.Visitors = random.Pick(s, 0, 0, 0, 1)
	o.Load.Unused = random.Pick(s, 8*time.Second, 14*time.Second)
}

// drawExpansion enables compression in half of the seeds and, independently, a step budget
// of a few messages in half of the seeds.
func drawExpansion(s *random.Stream, o *Options) {
	o.Load.Compressed = random.Pick(s, 0, 0, 1, 100)
	o.Limits.StepBytes = random.Pick(s, 0, 0, 1, 1<<10)
}

// Compression returns the codec of a topic's producer, counted from 1.
func (l *LoadOptions) Compression(producer int) batch.Compression {
	if producer <= l.Compressed {
		return batch.S2
	}
	return batch.None
}
