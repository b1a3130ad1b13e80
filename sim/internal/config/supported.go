package config

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// This file keeps a seed's faults within what the manual supports, so that the run can demand everything: any number of
// nodes may be down for a while, but only one has a wrong clock, and only if every group has two others.

// Values of LoadFields.Minority.
const (
	MinorityDown = 1 + iota
	MinoritySlow
	MinorityFull
	MinorityDamaged
	MinorityWrongClock
	MinorityBadLink
)

// supportedOffset leaves room for drift within the difference that nodes tolerate.
const supportedOffset = model.DefaultMaxSkew / 5

// toleratesOneFault reports whether all topics have at least three replicas throughout.
func (o *Options) toleratesOneFault() bool {
	hasFewReplicas := func(t TopicOptions) bool { return t.Replicas < 3 }
	mayShrink := o.Operator.Placement.Resize > 0 && o.Operator.Placement.MinReplicas < 3
	return o.Nodes >= 3 && !mayShrink && !slices.ContainsFunc(o.Topics, hasFewReplicas)
}

// WrongClocks returns how many nodes' clocks may be moved or stopped at one time.
func (o *Options) WrongClocks() int {
	moved := map[model.NodeID]bool{}
	together := o.Faults.ClockStep > 0
	for i := range o.Strikes {
		if k := &o.Strikes[i]; k.Clock() {
			moved[k.Node] = true
			together = together || k.Kind == StrikeClockStep
		}
	}
	switch {
	case together, o.Faults.Clocks() && o.Faults.Jumpers == 0:
		return o.Nodes
	case o.Faults.Clocks():
		return max(len(moved), o.Faults.Jumpers)
	case len(moved) == 0 && o.Load.Minority == MinorityWrongClock:
		return 1
	}
	return len(moved)
}

// SupportsClocks reports whether every group has a majority of clocks that agree.
func (o *Options) SupportsClocks() bool {
	wrong := o.WrongClocks()
	return o.Clock.MaxOffset <= supportedOffset && (wrong == 0 || (wrong == 1 && o.toleratesOneFault()))
}

// limitClocks makes the clocks supported, except in a small share of the seeds.
func limitClocks(s *random.Stream, o *Options) {
	keepsUnsupported := 12
	if o.Faults.Clocks() {
		keepsUnsupported = 4
	}
	if o.SupportsClocks() || s.IntN(keepsUnsupported) == 0 {
		return
	}
	if c := &o.Clock; c.MaxOffset > supportedOffset {
		c.MaxOffset = supportedOffset
		c.MaxDrift = min(c.MaxDrift, 100)
	}
	f := &o.Faults
	if f.ClockStep > 0 {
		f.Jump = f.ClockStep
		f.MaxJump = 12 * time.Hour
		f.ClockStep = 0
	}
	f.Jumpers = 1
	if !o.toleratesOneFault() {
		f.Jump, f.Freeze = 0, 0
	}
}

// drawMinority chooses the fault that one node keeps in the liveness phase.
func drawMinority(s *random.Stream, o *Options) {
	if !o.toleratesOneFault() || !o.SupportsClocks() {
		return
	}
	o.Load.Minority = random.Pick(s, MinorityDown, MinorityDown, MinoritySlow, MinorityFull, MinorityDamaged,
		MinorityWrongClock)
	if o.Load.Minority == MinorityDown && s.IntN(2) == 0 {
		o.Load.Minority = MinorityBadLink
	}
	if l := &o.Limits; o.Load.Minority == MinorityFull && l.FreeLow == 1 {
		l.FreeLow = 16 << 20 // the disk is low, but has room for the rest of the run
		l.FreeHigh = 2 * l.FreeLow
	}
}

// drawScrubRate makes the scrub of some runs slower than the publishes of their liveness phase.
// Such a run costs about three times as much, so there are few.
func drawScrubRate(s *random.Stream, o *Options) {
	// Damage must be found in time, and the publishes need disk space for as long as a pass takes.
	hasDamage := o.Harm.Damage > 0 || o.Load.Minority == MinorityDamaged
	lacksSpace := o.Harm.Full > 0 || o.Harm.Capacity > 0
	// The time of a pass grows with the length of the run, and exponentially with the busy partitions.
	isSmall := o.Load.Brief > 0 && len(o.Topics) == 1 && o.Topics[0].Partitions == 1 && o.Operator.Partitions == 0
	if hasDamage || lacksSpace || !isSmall || o.Load.Minority == 0 || s.IntN(6) != 0 {
		return
	}
	const batchesPerSecond = 14 // clients publish 20
	meanBatchBytes := 100 + o.Load.Payload/2
	o.Limits.ScrubBytes = batchesPerSecond * meanBatchBytes
	// The run can last an hour, and nothing corrects the drift.
	o.Clock.MaxDrift = min(o.Clock.MaxDrift, 100)
}
