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

func removeEndpoint() *call.UpdateSubscription {
	update := updatePush(model.Push{URL: model.NoPush})
	update.KeepPushSettings = true
	return update
}

func TestRemovingOnlyTheEndpointKeepsTheOtherPushSettings(t *testing.T) {
	m := machineAtV2(t)
	signed := model.Push{URL: "https://a.test", Format: model.PushRaw, Secret: pushSecret, Concurrency: 3}
	expect := func(want model.Push) {
		t.Helper()
		if err := m.Restore(m.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if d, _ := m.state.Subscription("hooks/s"); d.Settings.Push != want {
			t.Fatalf("the settings are %+v, want %+v", d.Settings.Push, want)
		}
	}
	owned := signed
	owned.Principal = "ann"
	applyAll(t, m, model.OK, &call.CreateTopic{Name: "hooks", Settings: model.TopicSettings{Replicas: 1}},
		&call.SetClusterVersion{Version: compat.V5}, createPush(owned))
	applyAll(t, m, model.FailedPrecondition, removeEndpoint(), &call.WithOptions{Request: removeEndpoint()})
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V6}, &call.WithOptions{Request: removeEndpoint()})
	expect(model.Push{Format: model.PushRaw, Secret: pushSecret, Concurrency: 3})

	backup := m.BackupState()
	restored, err := restore(backup)
	if err != nil || bytes.Contains(backup, []byte("hidden")) {
		t.Fatalf("the backup has the secret, or does not open: %v", err)
	}
	if _, err := restored.apply(updatePush(model.Push{URL: signed.URL})); err == nil {
		t.Error("a restored subscription resumed without its secret")
	}

	// It is a pull subscription to a repeated creation, and its settings can be changed.
	applyAll(t, m, model.OK, createPush(model.Push{}), updatePush(model.Push{Concurrency: 4}),
		updatePush(model.Push{URL: signed.URL}))
	signed.Concurrency = 4
	expect(signed)

	applyAll(t, m, model.OK, removeEndpoint(), updatePush(model.Push{URL: model.NoPush}))
	expect(model.Push{})
	applyAll(t, m, model.OK, updatePush(model.Push{URL: signed.URL, Format: model.PushPubSub}), removeEndpoint())
	expect(model.Push{})
}

func TestARecoveryKeepsASecretWithoutAnEndpointOnlyIfItIsCurrent(t *testing.T) {
	newSecret := model.Push{Secret: model.PushSecret(strings.ReplaceAll(pushSecret, "hidden", "covert"))}
	for _, missed := range []model.Push{{}, newSecret} {
		h, lost, survivor := newHost(), New(founding(3)), New(founding(3))
		for _, req := range []call.Request{&call.CreateTopic{Name: "hooks"},
			createPush(model.Push{URL: "https://a.test", Secret: pushSecret}), removeEndpoint()} {
			h.must(t, lost, req)
		}
		if err := survivor.Restore(lost.Snapshot()); err != nil {
			t.Fatal(err)
		}
		h.must(t, lost, updatePush(missed))
		metadata, _ := survivor.state.Group(model.MetaGroup)
		err := Recover(survivor, Recovery{Manifest: lost.BackupState(), Version: 1 << 36, Replicas: metadata.Replicas[:1]})
		if err != nil {
			t.Fatal(err)
		}
		d, _ := survivor.state.Subscription("hooks/s")
		resumed, refusal := d.Settings.Push.Patch(model.Push{URL: "https://a.test"})
		hasOldSecret := refusal == nil && resumed.Secret == pushSecret
		if isCurrent := missed == (model.Push{}); hasOldSecret != isCurrent || (refusal == nil) != isCurrent {
			t.Errorf("missed %+v: setting the URL gives %+v, %v", missed, resumed, refusal)
		}
	}
}

func TestAContentTypeLastsAsLongAsItsFormat(t *testing.T) {
	const csv = "text/csv; charset=utf-8"
	m := machineAtV2(t)
	raw := model.Push{URL: "https://a.test", Format: model.PushRaw}
	setType := func(contentType string, push model.Push) *call.UpdateSubscription {
		update := updatePush(push)
		update.Settings.PushContentType = contentType
		return update
	}
	expect := func(want string) {
		t.Helper()
		if err := m.Restore(m.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if d, _ := m.state.Subscription("hooks/s"); d.Settings.PushContentType != want {
			t.Fatalf("the content type is %q, want %q", d.Settings.PushContentType, want)
		}
	}
	applyAll(t, m, model.OK, &call.CreateTopic{Name: "hooks", Settings: model.TopicSettings{Replicas: 1}},
		&call.SetClusterVersion{Version: compat.V7}, createPush(raw))
	applyAll(t, m, model.FailedPrecondition, setType(csv, model.Push{}))
	applyAll(t, m, model.OK, &call.SetClusterVersion{Version: compat.V8}, setType(csv, model.Push{}), createPush(raw))
	expect(csv)
	applyAll(t, m, model.InvalidArgument, setType(csv, model.Push{Format: model.PushJSON}))
	applyAll(t, m, model.OK, removeEndpoint(), updatePush(raw))
	expect(csv)
	for _, end := range []*call.UpdateSubscription{setType(model.NoName, model.Push{}),
		updatePush(model.Push{Format: model.PushJSON}), updatePush(model.Push{URL: model.NoPush})} {
		applyAll(t, m, model.OK, setType(csv, raw), end, updatePush(raw))
		expect("")
	}
	for _, invalid := range []string{"json", "text/", "Content-Type: a/b", "a/b\r\nX: y", "a/b; c=é", "*/*"} {
		if call.SubscriptionSettings.Validate(model.SubscriptionSettings{PushContentType: invalid}) == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
}
