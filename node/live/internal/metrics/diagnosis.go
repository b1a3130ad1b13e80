package metrics

import (
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// reportCause has a series only for the current cause, which keeps their number independent of the number of causes.
func reportCause(to engine.Sink, ref string, d diagnosis.Diagnosis) {
	cause := to.Gauge("tapedeck_subscription_diagnosis", "Always 1; the label is the diagnosis's current cause.",
		"subscription", "cause")
	cause(1, ref, d.Cause.String())
	alarm := to.Gauge("tapedeck_subscription_alarm", "1 while the current cause is an alarm, and otherwise 0.",
		"subscription", "cause")
	alarm(engine.One(d.Alarm), ref, d.Cause.String())
}

// reportDiagnosis reports whether a subscription's work gets done.
func reportDiagnosis(to engine.Sink, r *call.GetSubscriptionResult, pushBlockedBy string) {
	ref := r.Subscription.Ref()
	reportCause(to, ref, diagnosis.WithPush(r, pushBlockedBy))

	health := &r.Description.Health
	if !health.Known() {
		return // zeros would deny dead letters that exist
	}
	paused := to.Gauge("tapedeck_subscription_paused_seconds", "Duration of the current pause, or 0.", "subscription")
	paused(health.Pause.For.Seconds(), ref)
	open := to.Gauge("tapedeck_subscription_breaker_open", "1 while the circuit breaker is open.", "subscription")
	isOpenForMember := slices.ContainsFunc(r.Description.Members,
		func(m call.MemberState) bool { return m.Health.IsBreakerOpen })
	open(engine.One(health.Breaker.State == call.BreakerOpen || isOpenForMember), ref)
	letters := to.Counter("tapedeck_subscription_dead_letters_total", "Dead letters of a subscription.", "subscription")
	letters(float64(health.DeadLetters), ref)
	if r.Subscription.Settings.Automatic == model.On {
		discarded := to.Counter("tapedeck_subscription_discarded_total",
			"Messages that a share group's subscription has dropped for lack of a dead-letter topic.", "subscription")
		discarded(float64(health.Discards.Count), ref)
	}
}

// reportDeadLetters counts the dead letters that the node's coordinator replicas have completed as leaders.
func reportDeadLetters(to engine.Sink, s *core.Shard) {
	counts := map[string]uint64{}
	add := func(cause string, n uint64) { counts[cause] += n }
	new(subscription.Machine).EachDeadLetterCount(add) // a node without a coordinator reports zeros
	for _, id := range s.Replicas() {
		if m, ok := s.Replica(id).Machine().(*subscription.Machine); ok {
			m.EachDeadLetterCount(add)
		}
	}
	letters := to.Counter("tapedeck_dead_letters_total",
		"Messages that this node copied to a dead-letter topic, by the cause of their last failure.", "cause")
	for cause, n := range counts {
		letters(float64(n), cause)
	}
}
