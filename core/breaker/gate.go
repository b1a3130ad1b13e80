package breaker

import (
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// unlimited is the quota of a closed breaker.
const unlimited = math.MaxUint64

const (
	// tripDelay leaves time for a success. Clients send nacks at once but collect acks, so a healthy consumer
	// can report several failures in a row.
	tripDelay = time.Second
	// maxTripDelay bounds the wait for handlers that were already running. Bad messages fail faster than long
	// jobs succeed.
	maxTripDelay = 30 * time.Second

	// An open breaker dead-letters a blocking message after firstForceDelay, and then at doubling intervals.
	firstForceDelay = 15 * time.Second
	maxForceDelay   = 5 * time.Minute

	// A recovering breaker delivers 2 messages in its first step, and twice as many in each further one.
	rampStep  = 500 * time.Millisecond
	rampSteps = 11

	// A search ends searchTime after the breaker has closed. It is no faster than this step of the recovery.
	searchTime = 20 * time.Second
	searchStep = 8

	// maxQuick bounds the messages that a search and the probes of untried messages deliver without a success. The
	// coordinator must remember each that fails, and this is half of what a partition has room for.
	maxQuick = 5000
)

// search is which messages a closed breaker tries before it opens again.
type search uint8

const (
	noSearch search = iota
	searchUntried
	searchFailed // a good message can fail too, in an outage or in a batch with a bad one
)

// Allowance is what a member may get now.
type Allowance struct {
	Messages uint64
	// Untried messages have never failed, and Failed ones have. Without Messages, both may still be set.
	Untried, Failed bool
	// FailedFirst says that a probe should be a failed message, although an untried one is allowed too.
	FailedFirst bool
}

// Backlog is what a Gate needs to know of the messages.
type Backlog struct {
	// OldestLease returns the start of the subscription's oldest lease, or model.Never.
	OldestLease func() model.Mono
	// HasUntried reports whether a message that has never failed is known to be ready.
	HasUntried func() bool
	// Failed counts the messages that have failed and are not acknowledged.
	Failed uint64
}

// Gate is a leader's memory of a breaker. The zero value limits nothing.
type Gate struct {
	trippingSince, tripAt model.Mono // 0: the breaker is not tripping

	probes    prober
	forceFrom model.Mono // the opening, or the last forced dead letter
	succeeded bool       // a probe has, so the breaker must close

	closedAt model.Mono // 0: no recovery
	rampStep int        // to which rampUsed belongs
	rampUsed uint64

	search     search
	searchedAt model.Mono // its latest delivery
	retried    uint64     // by searchFailed
	quick      uint64     // see maxQuick
}

// Sync follows a change of the state.
func (g *Gate) Sync(s State, now model.Mono) {
	wasOpen := g.Probing()
	switch {
	case !s.Enabled:
		*g = Gate{}
	case s.Open && !wasOpen:
		*g = Gate{probes: prober{sent: g.probes.sent}, forceFrom: now, quick: g.quick}
		g.probes.restart(now)
	case !s.Open && wasOpen:
		*g = Gate{probes: prober{sent: g.probes.sent}, closedAt: now}
	case s.Open:
	case !s.Tripping():
		g.tripAt = 0
		g.search = noSearch
		g.retried = 0
		g.quick = 0
	case g.tripAt == 0:
		g.trippingSince, g.tripAt = now, now.Add(tripDelay)
	}
}

// MustOpen reports whether a tripping breaker has waited long enough.
func (g *Gate) MustOpen(now model.Mono, b Backlog) bool {
	if now < g.TripAt() {
		return false
	}
	g.search = g.nextSearch(now, b)
	// A consumer may have prefetched all that a search has found, and only a probe's success would count later.
	awaitedBefore := max(g.trippingSince, g.searchedAt.Add(1))
	awaitsHandlers := now < g.trippingSince.Add(maxTripDelay) && b.OldestLease() < awaitedBefore
	if g.search != noSearch || awaitsHandlers {
		g.tripAt = now.Add(tripDelay)
		return false
	}
	return true
}

func (g *Gate) nextSearch(now model.Mono, b Backlog) search {
	// A probe has just shown that the consumer works, so the failures say more about their messages than about it.
	hasJustClosed := g.closedAt != 0 && now < g.closedAt.Add(searchTime)
	switch {
	case !hasJustClosed || g.quick >= maxQuick:
		return noSearch
	case b.HasUntried():
		return searchUntried
	case g.retried < b.Failed: // retries take turns, so this many reach each message
		return searchFailed
	}
	return noSearch
}

// TripAt returns when to call MustOpen, or model.Never.
func (g *Gate) TripAt() model.Mono {
	if g.tripAt == 0 {
		return model.Never
	}
	return g.tripAt
}

// Probing reports whether the breaker is open.
func (g *Gate) Probing() bool { return g.probes.schedule.Active() }

// MustClose reports whether a probe has succeeded.
func (g *Gate) MustClose() bool { return g.succeeded }

// Recovering reports whether the rate is still limited after an outage.
func (g *Gate) Recovering(now model.Mono) bool {
	return g.search != noSearch || (g.closedAt != 0 && g.stepAt(now) < rampSteps)
}

func (g *Gate) stepAt(now model.Mono) int { return int(now.Sub(g.closedAt) / rampStep) }

// Allowance returns what a member may get now. lastProbe is the number of its latest probe, or 0.
func (g *Gate) Allowance(now model.Mono, lastProbe uint64) Allowance {
	if g.Probing() {
		return g.probeAllowance(now, lastProbe)
	}
	a := Allowance{Messages: unlimited, Untried: true, Failed: g.search != searchUntried}
	if !g.Recovering(now) {
		return a
	}
	step := g.stepAt(now)
	if g.search == noSearch {
		a.Messages = 2 << step
	} else {
		a.Messages = 2 << min(step, searchStep)
	}
	if step == g.rampStep {
		a.Messages -= min(a.Messages, g.rampUsed)
	}
	if g.search != noSearch {
		a.Messages = min(a.Messages, maxQuick-min(g.quick, maxQuick))
	}
	return a
}

// NextAllowance returns when a member's allowance next grows by itself, or model.Never.
func (g *Gate) NextAllowance(now model.Mono, lastProbe uint64) model.Mono {
	if g.Recovering(now) {
		return g.closedAt.Add(time.Duration(g.stepAt(now)+1) * rampStep)
	}
	next := model.Never
	if g.Probing() {
		quickAt, scheduledAt := g.probeTimes(lastProbe)
		for _, at := range []model.Mono{quickAt, scheduledAt} {
			if at > now {
				next = min(next, at)
			}
		}
	}
	return next
}

// Delivered charges messages that are no probes to the allowance.
func (g *Gate) Delivered(now model.Mono, messages uint64) {
	if messages == 0 || !g.Recovering(now) {
		return
	}
	if step := g.stepAt(now); step != g.rampStep {
		g.rampStep = step
		g.rampUsed = 0
	}
	g.rampUsed += messages
	if g.search != noSearch {
		g.quick += messages
		g.searchedAt = now
	}
	if g.search == searchFailed {
		g.retried += messages
	}
}

// MayForce reports whether it is time to dead-letter a message that blocks all others.
func (g *Gate) MayForce(s State, now model.Mono) bool {
	delay := min(firstForceDelay<<s.forced, maxForceDelay)
	isLastResort := !g.succeeded && !g.probes.isSearching(now)
	return s.Open && isLastResort && s.BudgetLeft() > 0 && now >= g.forceFrom.Add(delay)
}

// Forced follows such a dead letter. The message behind it is untried, so probes start at the short interval again.
func (g *Gate) Forced(now model.Mono) {
	g.forceFrom = now
	g.probes.restart(now)
}
