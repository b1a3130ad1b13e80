package meta

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const pushSecret = "whsec_hiddenhiddenhiddenhiddenhiddenAA"

func createPush(p model.Push) *call.CreateSubscription {
	return &call.CreateSubscription{Topic: "hooks", Name: "s",
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, Push: p}}
}

func updatePush(p model.Push) *call.UpdateSubscription {
	return &call.UpdateSubscription{Subscription: "hooks/s", Settings: model.SubscriptionSettings{Push: p}}
}

func TestPushSettingsAreValidatedWithoutQuotingThem(t *testing.T) {
	for _, p := range []model.Push{
		{URL: "ftp://a.test/hidden"}, {URL: "http://"}, {URL: "http://ann:hidden/x@a.test"}, {URL: "http://a.test/#hidden"},
		{URL: "http://a.test/ hidden"}, {URL: "http://a.test/" + model.PushURL(strings.Repeat("hidden", 400))},
		{Secret: pushSecret}, {URL: "http://a.test", Secret: "whsec_hidden"}, {URL: "http://a.test", Concurrency: 257},
		{URL: "http://a.test", Secret: pushSecret + " " + pushSecret + " " + pushSecret}, {URL: "http://a.test", Format: 5},
	} {
		err := validate(createPush(p))
		if text := fmt.Sprintf("%v %v %#v", err, p, p); err == nil || strings.Contains(text, "hidden") {
			t.Error(text)
		}
	}
}

func TestBackupOmitsPushCredentialsAndRestoresStopped(t *testing.T) {
	m, p := machineAtV2(t), model.Push{URL: "https://ann:hidden@a.test/hidden", Secret: pushSecret}
	applyAll(t, m, model.OK, &call.CreateTopic{Name: "hooks", Settings: model.TopicSettings{Replicas: 1}})
	applyAll(t, m, model.FailedPrecondition, createPush(p), &call.WithOptions{Request: createPush(p)})
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V3}, createPush(p), createPush(p))
	applyAll(t, m, model.AlreadyExists, createPush(model.Push{URL: p.URL}))
	backup := m.BackupState()
	if bytes.Contains(backup, []byte("hidden")) || !bytes.Contains(m.Snapshot(), []byte(pushSecret)) {
		t.Fatal("credentials must be in snapshots, and not in backups")
	}
	restored, err := restore(backup)
	if err != nil {
		t.Fatal(err)
	}
	if d, _ := restored.Subscription("hooks/s"); !d.Settings.Push.Restored {
		t.Error("the restored subscription would post")
	}
	if _, err := restored.apply(updatePush(model.Push{URL: p.URL})); err == nil {
		t.Error("a signed subscription resumed without a secret")
	}
	_, failure := restored.apply(updatePush(p))
	if d, _ := restored.Subscription("hooks/s"); failure != nil || d.Settings.Push.Restored {
		t.Errorf("the subscription did not resume: %v", failure)
	}
}
