package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

var withLimit = model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 5, DeadLetterTopic: "dead"}

// machineWithRetries has a subscription of each kind whose defaults depend on the cluster version.
func machineWithRetries(t *testing.T, v compat.Version) *Machine {
	m := machineAtV2(t)
	applyAll(t, m, 0, &call.SetClusterVersion{Version: v}, &call.CreateTopic{Name: "t"}, &call.CreateTopic{Name: "dead"})

	off, push := withLimit, withLimit
	off.CircuitBreaker = model.Off
	push.Push = model.Push{URL: "https://example.com/in"}
	limited := model.ShareSettings{MaxAttempts: model.DefaultShareAttempts}
	change := configure(m, limited)
	change.Config.Name = "limited"
	applyAll(t, m, 0, change)
	for name, settings := range map[string]model.SubscriptionSettings{
		"none": {Mode: model.ModeShared}, "limit": withLimit, "off": off, "push": push,
		"group": model.ShareSettings{}.Settings("group"), "limited": limited.Settings("limited"),
	} {
		applyAll(t, m, 0, &call.CreateSubscription{Topic: "t", Name: name, Settings: settings})
	}
	return m
}

type retries struct {
	attempts   uint32
	hasBreaker bool
}

func requireRetries(t *testing.T, m *Machine, want map[string]retries) {
	t.Helper()
	for name, want := range want {
		d, _ := m.state.Subscription("t/" + name)
		if got := (retries{d.Settings.MaxAttempts, d.Settings.HasBreaker()}); got != want {
			t.Errorf("%s has %+v, want %+v", name, got, want)
		}
	}
}

func TestAnAttemptLimitComesWithABreaker(t *testing.T) {
	m := machineWithRetries(t, compat.V8)
	requireRetries(t, m, map[string]retries{
		"none": {0, false}, "limit": {5, true}, "off": {5, false}, "push": {5, true},
		"group": {0, false}, "limited": {5, true},
	})

	limit := model.SubscriptionSettings{MaxAttempts: 3, DeadLetterTopic: "dead"}
	applyAll(t, m, 0, &call.UpdateSubscription{Subscription: "t/none", Settings: limit},
		&call.UpdateSubscription{Subscription: "t/off", Settings: limit})
	requireRetries(t, m, map[string]retries{"none": {3, true}, "off": {3, false}})
}

func TestOldSubscriptionsKeepTheirSettingAndTheirMessages(t *testing.T) {
	m := machineWithRetries(t, compat.V7)
	requireRetries(t, m, map[string]retries{"limit": {5, false}, "push": {5, false}, "group": {5, false}})

	restored := machineAtV2(t)
	applyAll(t, restored, 0, &call.SetClusterVersion{Version: compat.V8},
		&call.BeginRestore{Source: 7, Catalog: m.Snapshot()})
	applyAll(t, m, 0, &call.SetClusterVersion{Version: compat.V8})
	for _, upgraded := range []*Machine{m, restored} {
		requireRetries(t, upgraded, map[string]retries{
			"limit": {5, false}, "off": {5, false}, "push": {5, true}, "group": {0, false}, "limited": {5, false},
		})
	}
}
