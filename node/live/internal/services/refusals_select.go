package services

import (
	"cmp"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	maxShown     = 5
	hiddenReason = "the reason names a group or topic that you may not see; it is in the node's log"
)

// refusalsOfGroup returns the latest refusals of a group's consumers.
func refusalsOfGroup(all []*tapedeckv1.ConsumerRefusal, group string) []*tapedeckv1.ConsumerRefusal {
	group = clean(group)
	return latest(all, func(r *tapedeckv1.ConsumerRefusal) bool { return r.GetGroup() == group })
}

// refusalsOfSubscription returns the latest refusals of a subscription's consumers. They include those of Pub/Sub
// clients that have asked for an unknown name like the subscription's.
func refusalsOfSubscription(all []*tapedeckv1.ConsumerRefusal, s *model.Subscription) []*tapedeckv1.ConsumerRefusal {
	lifetime := time.Since(time.Unix(0, int64(s.Created)))
	ref, group := s.Ref(), clean(s.Settings.ShareGroup)
	return latest(all, func(r *tapedeckv1.ConsumerRefusal) bool {
		switch {
		case r.GetThrottled():
			return false
		case r.GetAge().AsDuration() > lifetime: // it concerns an earlier subscription of this name
			return false
		case isForUnknownName(r):
			project, id, _ := model.ParsePubSubName("", r.GetPubsubName(), "subscriptions")
			return s.Alias == "" && id != "" && (s.Name == id || s.Name == project+"."+id)
		}
		return r.GetSubscription() == ref || (r.GetAboutGroup() && group != "" && r.GetGroup() == group)
	})
}

// throttlesOfSubscription returns the latest pulls of a subscription that a quota has throttled.
func throttlesOfSubscription(all []*tapedeckv1.ConsumerRefusal, ref string) []*tapedeckv1.ConsumerRefusal {
	return latest(all, func(r *tapedeckv1.ConsumerRefusal) bool { return r.GetThrottled() && r.GetSubscription() == ref })
}

// throttlesOfGroup returns the latest throttled reads of a group's topics from its members' hosts. A fetch does not
// name its group.
func throttlesOfGroup(all []*tapedeckv1.ConsumerRefusal, d *call.GroupDescription) []*tapedeckv1.ConsumerRefusal {
	return latest(all, func(r *tapedeckv1.ConsumerRefusal) bool {
		host, _, _ := net.SplitHostPort(r.GetAddress())
		isOnHost := func(m call.GroupMember) bool { return m.Host == host }
		isOfTopic := func(p call.GroupPartition) bool { return p.Topic == r.GetTopic() }
		isOfShare := func(s call.ShareSubscription) bool { return s.Ref == r.GetSubscription() }
		isRead := slices.ContainsFunc(d.Partitions, isOfTopic) || slices.ContainsFunc(d.Subscriptions, isOfShare)
		return r.GetThrottled() && isRead && slices.ContainsFunc(d.Members, isOnHost)
	})
}

// isForUnknownName reports whether no subscription had the Pub/Sub name that the client has asked for.
func isForUnknownName(r *tapedeckv1.ConsumerRefusal) bool {
	return r.GetPubsubName() != "" && r.GetSubscription() == ""
}

// latest returns copies, newest first.
func latest(all []*tapedeckv1.ConsumerRefusal, matches func(*tapedeckv1.ConsumerRefusal) bool,
) (list []*tapedeckv1.ConsumerRefusal) {
	for _, r := range all {
		if matches(r) {
			list = append(list, proto.CloneOf(r))
		}
	}
	slices.SortFunc(list, func(a, b *tapedeckv1.ConsumerRefusal) int {
		return cmp.Or(cmp.Compare(a.GetAge().AsDuration(), b.GetAge().AsDuration()),
			cmp.Compare(a.GetReason(), b.GetReason()))
	})
	return list[:min(len(list), maxShown)]
}

// redactRefusals removes what a caller may not see from the result of OfGroup or OfSubscription.
func redactRefusals(list []*tapedeckv1.ConsumerRefusal, rules auth.Rules) {
	for _, r := range list {
		if isForUnknownName(r) && !rules.Allow(auth.Monitor, "") { // it can be another team's client
			r.Address, r.Principal, r.ClientVersion = "", "", ""
		}
		hidesGroup := r.GetGroup() != "" && !rules.ShowGroup(r.GetGroup())
		hidesTopic := r.GetTopic() != "" && !rules.ShowTopic(r.GetTopic())
		if hidesGroup {
			r.Group = ""
		}
		if hidesTopic {
			r.Topic, r.Subscription = "", ""
		}
		if (hidesGroup && r.GetAboutGroup()) || (hidesTopic && !r.GetAboutGroup()) {
			r.Reason = hiddenReason
		}
	}
}
