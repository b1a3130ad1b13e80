package meta

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func stateWithTopic(t *testing.T, version compat.Version) *state {
	t.Helper()
	s := found(Founding{Cluster: 1, Coordinators: 1, Version: version, Nodes: []model.Node{{ID: "n1", Disk: 1}}})
	if _, err := s.apply(&call.CreateTopic{Name: "t", Settings: model.TopicSettings{Replicas: 1}}); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSubscriptionsStopGrowingAtTheirLimitFromVersion5(t *testing.T) {
	for _, version := range []compat.Version{compat.V4, compat.V5} {
		s := stateWithTopic(t, version)
		topic, _ := s.Topic("t")
		startsAt := make([]model.Offset, 8<<10)
		for i := range maxAllSubscriptionBytes / subscriptionBytes("", startsAt) {
			s.putSubscription(&model.Subscription{ID: s.nextSubscription, Topic: topic.ID, TopicName: "t",
				Name: fmt.Sprint("s", i), StartsAt: startsAt})
			s.nextSubscription++
		}
		create := &call.CreateSubscription{Topic: "t", Name: "new", StartsAt: []model.Offset{1}}
		update := &call.UpdateSubscription{Subscription: "t/s1",
			Settings: model.SubscriptionSettings{Filter: `attributes.k == "v"`}}
		for _, req := range []call.Request{create, update} {
			_, err := s.apply(req)
			if refused := err != nil && err.Code == model.ResourceExhausted; refused != (version >= compat.V5) {
				t.Errorf("version %d: %T at the limit returns %v", version, req, err)
			}
		}
		for _, req := range []call.Request{&call.DeleteSubscription{Subscription: "t/s0"}, create, update} {
			if _, err := s.apply(req); err != nil {
				t.Errorf("version %d: %T below the limit returns %v", version, req, err)
			}
		}
	}
}

func TestAListThatWasHandedOutNeverChanges(t *testing.T) {
	s := stateWithTopic(t, compat.V5)
	for _, req := range []call.Request{
		&call.CreateTopic{Name: "a", Settings: model.TopicSettings{Replicas: 1}},
		&call.CreateSubscription{Topic: "t", Name: "s"},
		&call.CreateSubscription{Topic: "a", Name: "s"},
		&call.UpdateRebalance{UnpinTopic: "t"},
		&call.DetachTopic{Name: "a"},
		&call.DeleteTopic{Name: "t", Force: true},
	} {
		topics, subscriptions, groups := s.Topics(), s.Subscriptions(), s.Groups()
		wantTopics, wantSubscriptions, wantGroups := slices.Clone(topics), slices.Clone(subscriptions), slices.Clone(groups)
		if _, err := s.apply(req); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(topics, wantTopics) || !slices.Equal(subscriptions, wantSubscriptions) ||
			!slices.Equal(groups, wantGroups) {
			t.Errorf("%T changed a list in place", req)
		}
		if !s.totals.equal(s.recount()) {
			t.Errorf("after %T the totals are %+v, want %+v", req, s.totals, s.recount())
		}
	}
}
