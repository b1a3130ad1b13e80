package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Refusal is the last error that has ended a consumer. Only the listeners know it, so it amends a diagnosis.
type Refusal struct {
	Reason string
	Age    time.Duration
	// UnknownName is set if a Pub/Sub client has asked for this name, which only resembles the subscription's.
	UnknownName string
}

// String is a clause for a summary or an error.
func (r Refusal) String() string {
	return fmt.Sprintf("a consumer was refused %s ago: %s", formatDuration(r.Age), oneLine(r.Reason))
}

// AmendSubscription returns the diagnosis of a subscription, given the one without the refusal.
func (r Refusal) AmendSubscription(d Diagnosis, result *call.GetSubscriptionResult) Diagnosis {
	s := newSubject(result)
	// The session of a refused consumer can outlast the refusal. Any later use shows that consumers get through.
	session := cmp.Or(s.settings.SessionTimeout, model.DefaultSessionTimeout)
	wasUsedSince := s.health.Known() && r.Age > s.health.UnattendedFor+session
	if !s.isUnattended() || s.isPush() || wasUsedSince {
		return d
	}
	advice := ""
	switch {
	case r.UnknownName != "" && s.isShared():
		advice = fmt.Sprintf("If that client should read this subscription, run "+
			"`tapedeck subscription update %s --pubsub-name %s`.", s.ref, r.UnknownName)
	case r.UnknownName != "":
		advice = "If that client should read this topic, create a subscription with `--mode shared --pubsub-name " +
			r.UnknownName + "`."
	}
	return r.amend(d, s.backlog, advice)
}

// AmendGroup is AmendSubscription for a group.
func (r Refusal) AmendGroup(d Diagnosis, g *call.GroupDescription) Diagnosis {
	lacksConsumer := len(g.Members) == 0 || d.Cause == NoConsumer
	wasReadSince := slices.ContainsFunc(g.Partitions, func(p call.GroupPartition) bool {
		return p.Progress.UnattendedFor > 0 && r.Age > p.Progress.UnattendedFor+call.AlarmAfter
	})
	// Only the subscriptions of a share group know when it was last used.
	if !lacksConsumer || wasReadSince || len(g.Subscriptions) > 0 {
		return d
	}
	return r.amend(d, group{g}.lag(), "")
}

// amend keeps the alarm, which the metrics have too.
func (r Refusal) amend(d Diagnosis, backlog uint64, advice string) Diagnosis {
	if d.Cause != NoConsumer && d.Cause != OK && d.Cause != Unknown {
		return d
	}
	waiting := "No consumer is reading"
	if backlog > 0 {
		waiting += ", with " + formatMessages(backlog) + " waiting"
	}
	d.Cause = Refused
	d.Summary = sentence(waiting + ", and " + r.String())
	d.Advice = cmp.Or(advice, "Remove the cause, and restart the consumer if its library has given up.")
	return d
}
