package meta

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func machineWithShareGroup(t *testing.T) *Machine {
	m := machineAtV2(t)
	applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V6},
		&call.CreateTopic{Name: "a"}, &call.CreateTopic{Name: "b"}, &call.CreateTopic{Name: "dead"},
		&call.CreateSubscription{Topic: "a", Name: "g", Settings: model.ShareSettings{}.Settings("g")},
		&call.CreateSubscription{Topic: "b", Name: "g", Settings: model.SubscriptionSettings{Mode: model.ModeShared}},
		&call.UpdateSubscription{Subscription: "b/g", Settings: model.SubscriptionSettings{ShareGroup: "g"}})
	return m
}

func configure(m *Machine, share model.ShareSettings) *call.ConfigureGroup {
	return &call.ConfigureGroup{Config: model.GroupConfig{Name: "g", Share: share}, Based: m.state.version,
		SetsAckDeadline: true, SetsMaxAttempts: true, SetsDeadLetterTopic: true}
}

func TestAGroupsConfigurationChangesAllItsSubscriptionsOrNone(t *testing.T) {
	m := machineWithShareGroup(t)
	applyAll(t, m, model.FailedPrecondition, configure(m, model.ShareSettings{AckDeadline: time.Minute}))
	if d, _ := m.state.Subscription("a/g"); d.Settings.AckDeadline == time.Minute {
		t.Error("a refused configuration has changed a subscription")
	}

	share := model.ShareSettings{MaxAttempts: 3, DeadLetterTopic: "dead"}
	change := configure(m, share)
	m.state.version++
	applyAll(t, m, 0, change)
	for _, d := range m.state.ShareSubscriptions("g") {
		if d.Settings.MaxAttempts != 3 || d.Settings.DeadLetterTopic != "dead" {
			t.Errorf("%s has %+v", d.Ref(), d.Settings)
		}
	}
	// Both were derived from the earlier configuration.
	applyAll(t, m, model.Unavailable, change,
		&call.CreateSubscription{Topic: "dead", Name: "g", Settings: model.ShareSettings{}.Settings("g")})

	restored := machineAtV2(t)
	applyAll(t, restored, 0, &call.SetClusterVersion{Version: compat.V6},
		&call.BeginRestore{Source: 7, Catalog: m.Snapshot()})
	if s := restored.state; s.GroupConfig("g").Share != share || len(s.ShareSubscriptions("g")) != 2 {
		t.Errorf("a restore gave %+v and %d subscriptions", s.GroupConfig("g"), len(s.ShareSubscriptions("g")))
	}
}

func TestOnlyAGroupsOwnSubscriptionsEndWithItOrTheirTopic(t *testing.T) {
	m := machineWithShareGroup(t)
	applyAll(t, m, model.FailedPrecondition, &call.DeleteTopic{Name: "b"})
	applyAll(t, m, model.InvalidArgument,
		&call.UpdateSubscription{Subscription: "b/g", Settings: model.SubscriptionSettings{Automatic: model.On}},
		&call.UpdateSubscription{Subscription: "b/g", Settings: model.SubscriptionSettings{MaxAttempts: 3}})
	applyAll(t, m, 0, &call.UnbindShareGroup{Group: "g"})
	if all := m.state.Subscriptions(); len(all) != 1 || all[0].Ref() != "b/g" || len(m.state.ShareGroups()) > 0 {
		t.Errorf("%d subscriptions and the groups %v remain", len(all), m.state.ShareGroups())
	}
	applyAll(t, machineWithShareGroup(t), 0, &call.DeleteTopic{Name: "a"})
}

func requireExpiry(t *testing.T, m *Machine, ref string, want time.Duration) {
	t.Helper()
	if d, _ := m.state.Subscription(ref); d.Settings.ExpireWhenUnusedIn != want {
		t.Errorf("%s expires after %v, want %v", ref, d.Settings.ExpireWhenUnusedIn, want)
	}
}

func TestAGroupsOwnSubscriptionsExpireAtVersion7(t *testing.T) {
	const month = 30 * 24 * time.Hour
	upgrade := &call.SetClusterVersion{Version: compat.V7}
	restoreAtV7 := func(source *Machine) *Machine {
		restored := machineAtV2(t)
		applyAll(t, restored, 0, upgrade, &call.BeginRestore{Source: 7, Catalog: source.Snapshot()})
		return restored
	}
	m := machineWithShareGroup(t)
	requireExpiry(t, m, "a/g", 0)
	requireExpiry(t, restoreAtV7(m), "a/g", month)

	create := &call.CreateSubscription{Topic: "dead", Name: "g", Settings: model.ShareSettings{}.Settings("g")}
	applyAll(t, m, 0, upgrade, create, create)
	requireExpiry(t, m, "a/g", month)
	requireExpiry(t, m, "dead/g", month)
	requireExpiry(t, m, "b/g", 0) // the operator's

	never := model.SubscriptionSettings{ExpireWhenUnusedIn: model.NeverExpires}
	applyAll(t, m, 0, &call.UpdateSubscription{Subscription: "a/g", Settings: never}, upgrade)
	requireExpiry(t, m, "a/g", 0)
	requireExpiry(t, restoreAtV7(m), "a/g", 0)
}

func TestAGroupsOwnSubscriptionsNeverExpireFromVersion8(t *testing.T) {
	const day = 24 * time.Hour
	upgrade := &call.SetClusterVersion{Version: compat.V8}
	create := &call.CreateSubscription{Topic: "dead", Name: "g", Settings: model.ShareSettings{}.Settings("g")}
	expireIn := func(ref string, d time.Duration) call.Request {
		return &call.UpdateSubscription{Subscription: ref, Settings: model.SubscriptionSettings{ExpireWhenUnusedIn: d}}
	}
	m := machineWithShareGroup(t)
	applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V7}, create, expireIn("dead/g", day),
		expireIn("b/g", 30*day))
	restored := machineAtV2(t)
	applyAll(t, restored, 0, upgrade, &call.BeginRestore{Source: 7, Catalog: m.Snapshot()})
	expiring, _ := m.state.Subscription("a/g")
	m.state.version++ // as the next entry does
	applyAll(t, m, 0, upgrade, &call.ExpireSubscription{ID: expiring.ID, Changed: expiring.Changed})
	for _, upgraded := range []*Machine{m, restored} {
		requireExpiry(t, upgraded, "a/g", 0)
		requireExpiry(t, upgraded, "dead/g", day) // the operator has chosen these two
		requireExpiry(t, upgraded, "b/g", 30*day)
	}

	m = machineWithShareGroup(t)
	applyAll(t, m, 0, upgrade, create, create)
	requireExpiry(t, m, "a/g", 0)
	requireExpiry(t, m, "dead/g", 0)
}

func TestADeclaredSubscriptionLosesItsGroupsExpiry(t *testing.T) {
	for _, declared := range []model.SubscriptionSettings{
		{DeclaredGroup: "g", DeadLetterTopic: "dead"},
		{DeclaredGroup: "g", DeadLetterTopic: "dead", ExpireWhenUnusedIn: model.GroupRetention},
		{PubSubName: "projects/p/subscriptions/jobs"},
	} {
		m := machineWithShareGroup(t)
		applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V7},
			&call.UpdateSubscription{Subscription: "a/g", Settings: declared})
		requireExpiry(t, m, "a/g", declared.ExpireWhenUnusedIn)
	}
}
