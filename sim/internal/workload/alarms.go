package workload

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/diagnosis"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// This file compares diagnoses with the true state in a fault run. The progress run does so under longer incidents.

const (
	drainedIsNoAlarm  = "a drained subscription has no alarm"
	pushOutageIsAlarm = "an outage of a push endpoint is an alarm"
)

// describe returns a subscription's description, or nil if the call fails.
func (r *Runner) describe(ref string) (described *call.GetSubscriptionResult) {
	const timeout = 3 * time.Second
	w, isDone := r.World, false
	running := slices.DeleteFunc(slices.Clone(w.Nodes), func(n *world.Node) bool { return !n.Up || n == r.minority.node })
	w.Call(random.Pick(w.Stream("on call"), running...), "on-call", &call.GetSubscription{Subscription: ref}, timeout,
		func(result call.ClientResult, err *model.Error) {
			isDone = true
			if err == nil {
				described = result.(*call.GetSubscriptionResult)
			}
		})
	w.Run(2*timeout, func() bool { return isDone })
	return described
}

// checkDrainedDiagnoses requires that the faults leave no alarm behind, in push subscriptions too. Only losses and
// failures are remembered.
func (r *Runner) checkDrainedDiagnoses() string {
	refs := slices.Clone(r.Refs)
	if r.push != nil && r.push.sub != nil {
		refs = append(refs, r.push.sub.Ref())
	}
	for _, ref := range refs {
		described := r.describe(ref)
		if described == nil || lagOf(described, nil) != "" {
			continue
		}
		d, facts := diagnosis.Of(described), &described.Description
		hasLost := facts.Unhandled.Losses.Count > 0
		hasFailed := facts.Health.DeadLetters > 0 || facts.Outcomes.Earlier.Failed > 0
		if isExplained := hasLost || (hasFailed && d.Cause == diagnosis.Failing); d.Alarm && !isExplained {
			r.World.Violate(drainedIsNoAlarm, "%s has no lag, but the alarm %v: %s", ref, d.Cause, d.Summary)
		}
	}
	return ""
}

// endPushOutage requires an alarm for an endpoint that has stayed down after the faults, and then repairs it.
func (r *Runner) endPushOutage() string {
	if r.push == nil || r.push.sub == nil || !r.push.endpoint.staysDown {
		return ""
	}
	w, e := r.World, r.push.endpoint
	for end := w.Loop.Now + w.Opts.Liveness + maxPushBackoff; w.Broken == nil; w.Run(time.Second, nil) {
		said := "nothing"
		if described := r.describe(e.sub.Ref()); described != nil {
			d := diagnosis.Of(described)
			if d.Alarm && d.Cause == diagnosis.Failing {
				w.Probe("push outage diagnosed")
				break
			}
			if lagOf(described, nil) == "" {
				break
			}
			said = d.Summary
		}
		if w.Loop.Now > end {
			w.Violate(pushOutageIsAlarm, "the endpoint refuses all requests, but the diagnosis says: %s", said)
		}
	}
	e.staysDown = false
	e.mode = endpointUp
	return ""
}
