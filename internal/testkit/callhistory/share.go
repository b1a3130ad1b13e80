package callhistory

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// ShareCreation returns a call and its result that stand for the creation of a subscription by a share group. Any of
// several requests can have created it, so the caller records them once, when it first sees the subscription.
func ShareCreation(s *model.Subscription) (*call.CreateSubscriptionCall, *call.CreateSubscriptionCallResult) {
	anywhere := model.Start{Kind: model.StartEventTime} // the checker then takes the start from the result
	return &call.CreateSubscriptionCall{Topic: s.TopicName, Name: s.Name, Start: anywhere, Settings: s.Settings},
		&call.CreateSubscriptionCallResult{Subscription: *s}
}

// refusalIn returns the error of an ack that was applied at most in part, if it lists a message of a partition.
func refusalIn(result *call.AckCallResult, p model.Partition) *model.Error {
	if slices.ContainsFunc(result.Refused, func(l call.RefusedLease) bool { return l.Partition == p }) {
		return model.Reasoned(model.FailedPrecondition, model.ReasonLeaseEnded, 0, "refused")
	}
	return nil
}
