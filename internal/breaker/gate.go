package breaker

import (
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Unlimited is the quota of a closed breaker.
const Unlimited = math.MaxUint64

const (
	// tripDelay leaves time for a success. Clients send nacks at once but collect acks, so a healthy consumer
	// can report several failures in a row.
	tripDelay = time.Second
	// maxTripDelay bounds the wait for handlers that were already running. Bad messages fail faster than long
	// jobs succeed.
	maxTripDelay = 30 * time.Second

	firstProbeInterval = time.Second
	// maxProbes bounds the remembered probes. The ack of an older one does not close the breaker.
	maxProbes = 128
	// turnDelay is the most that a member waits for its probe, so that members take turns.
	turnDelay = time.Second

	// An open breaker dead-letters a blocking message after firstForceDelay, and then at doubling intervals.
	firstForceDelay = 15 * time.Second
	maxForceDelay   = 5 * time.Minute

	// A recovering breaker delivers 2 messages in its first step, and twice as many in each further one.
	rampStep  = 500 * time.Millisecond
	rampSteps = 11
)

// Probe is a message that was delivered while the breaker was open.
type Probe struct {
	call.PartitionOffset
	Failures uint32 // of the message before this delivery
	ended    bool   // its lease has, but a late ack still shows a success
}

// Gate is a leader's memory of a breaker. The zero value limits nothing.
type Gate struct {
	trippingSince, tripAt model.Mono // 0: the breaker is not tripping

	schedule  Schedule
	probes    []Probe    // the oldest first
	sent      uint64     // probes, which are numbered from 1
	forceFrom model.Mono // the opening, or the last forced dead letter
	succeeded bool       // a probe has, so the breaker must close

	rampStart model.Mono // 0: no recovery
	rampStep  int        // to which rampUsed belongs
	rampUsed  uint64
}

// Sync follows a change of the state. The caller must also call it when it becomes the leader.
func (g *Gate) Sync(s *State, now model.Mono) {
	wasOpen := g.schedule.Active()
	switch {
	case !s.Enabled:
		*g = Gate{}
	case s.Open && !wasOpen:
		*g = Gate{sent: g.sent, forceFrom: now}
		g.schedule.Postpone(now, firstProbeInterval)
	case !s.Open && wasOpen:
		*g = Gate{sent: g.sent, rampStart: now}
	case !s.Tripping():
		g.tripAt = 0
	case g.tripAt == 0:
		g.trippingSince, g.tripAt = now, now.Add(tripDelay)
	}
}

// MustOpen reports whether a tripping breaker has waited long enough. oldestLease returns the start of the
// subscription's oldest lease, or model.Never.
func (g *Gate) MustOpen(now model.Mono, oldestLease func() model.Mono) bool {
	if now < g.TripAt() {
		return false
	}
	if now < g.trippingSince.Add(maxTripDelay) && oldestLease() < g.trippingSince {
		g.tripAt = now.Add(tripDelay)
		return false
	}
	return true
}

// TripAt returns when to call MustOpen, or model.Never.
func (g *Gate) TripAt() model.Mono {
	if g.tripAt == 0 {
		return model.Never
	}
	return g.tripAt
}

// Probing reports whether the breaker is open.
func (g *Gate) Probing() bool { return g.schedule.Active() }

// MustClose reports whether a probe has succeeded.
func (g *Gate) MustClose() bool { return g.succeeded }

// Recovering reports whether the rate is still limited after an outage.
func (g *Gate) Recovering(now model.Mono) bool { return g.rampStart != 0 && g.stepAt(now) < rampSteps }

func (g *Gate) stepAt(now model.Mono) int { return int(now.Sub(g.rampStart) / rampStep) }

// NextProbe returns the earliest time of the next probe.
func (g *Gate) NextProbe() model.Mono { return g.schedule.Next }

// probeAt returns when a member may get a probe. lastProbe is the number of its latest one, or 0. Recent receivers
// wait longer, because a single broken member must not get every probe.
func (g *Gate) probeAt(lastProbe uint64) model.Mono {
	if lastProbe == 0 || lastProbe > g.sent {
		return g.schedule.Next
	}
	return g.schedule.Next.Add(turnDelay / time.Duration(g.sent-lastProbe+1))
}

// Quota returns how many messages a member may get now.
func (g *Gate) Quota(now model.Mono, lastProbe uint64) uint64 {
	switch {
	case g.schedule.Active():
		if now >= g.probeAt(lastProbe) {
			return 1
		}
		return 0
	case g.Recovering(now):
		step := g.stepAt(now)
		quota := uint64(2) << step
		if step == g.rampStep {
			quota -= min(quota, g.rampUsed)
		}
		return quota
	}
	return Unlimited
}

// NextQuota returns when a member's quota next grows by itself, or model.Never.
func (g *Gate) NextQuota(now model.Mono, lastProbe uint64) model.Mono {
	switch {
	case g.schedule.Active() && g.probeAt(lastProbe) > now:
		return g.probeAt(lastProbe)
	case g.Recovering(now):
		return g.rampStart.Add(time.Duration(g.stepAt(now)+1) * rampStep)
	}
	return model.Never
}

// Delivered charges messages that are no probes to the quota.
func (g *Gate) Delivered(now model.Mono, messages uint64) {
	if !g.Recovering(now) {
		return
	}
	if step := g.stepAt(now); step != g.rampStep {
		g.rampStep = step
		g.rampUsed = 0
	}
	g.rampUsed += messages
}

// ProbeSent notes a probe and returns its number.
func (g *Gate) ProbeSent(now model.Mono, p Probe) uint64 {
	if len(g.probes) == maxProbes {
		g.probes = g.probes[1:]
	}
	g.probes = append(g.probes, p)
	g.schedule.Postpone(now, firstProbeInterval)
	g.sent++
	return g.sent
}

// ProbesSent counts the probes so far.
func (g *Gate) ProbesSent() uint64 { return g.sent }

// Acked takes an ack, which covers the messages for which covers is true.
func (g *Gate) Acked(covers func(call.PartitionOffset) bool) {
	for _, p := range g.probes {
		g.succeeded = g.succeeded || covers(p.PartitionOffset)
	}
}

// EndProbes calls hasEnded for each probe until that has returned true.
func (g *Gate) EndProbes(hasEnded func(Probe) bool) {
	for i := range g.probes {
		if p := &g.probes[i]; !p.ended {
			p.ended = hasEnded(*p)
		}
	}
}

// ForgetProbes follows a seek, after which an ack of the same offset belongs to another delivery.
func (g *Gate) ForgetProbes() { g.probes = nil }

// MayForce reports whether it is time to dead-letter a message that blocks all others.
func (g *Gate) MayForce(s *State, now model.Mono) bool {
	delay := min(firstForceDelay<<s.forced, maxForceDelay)
	return s.Open && !g.succeeded && s.BudgetLeft() > 0 && now >= g.forceFrom.Add(delay)
}

// Forced follows such a dead letter. The message behind it is untried, so probes start at the short interval again.
func (g *Gate) Forced(now model.Mono) {
	g.forceFrom = now
	g.schedule = Schedule{}
	g.schedule.Postpone(now, firstProbeInterval)
}
