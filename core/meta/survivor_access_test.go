package meta

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestARecoveryFromABackupFailsClosed(t *testing.T) {
	token := auth.Token{Hash: auth.HashOf("secret"), Principal: "ann"}
	push := model.Push{URL: "https://a.test/old", Secret: pushSecret}
	revoke := &call.ChangePolicy{Change: auth.Change{Op: auth.RevokeToken, TokenID: token.Hash.ID()}}
	grant := &call.ChangePolicy{Change: auth.Change{Op: auth.GrantPermission,
		Rule: auth.Rule{Principal: "ann", Permission: auth.Monitor}}}
	unrelated := &call.UpdateSubscription{Subscription: "hooks/s", Settings: model.SubscriptionSettings{MaxInFlight: 7}}
	newSecret := updatePush(model.Push{Secret: model.PushSecret(strings.ReplaceAll(pushSecret, "hidden", "covert"))})

	for _, c := range []struct {
		name            string
		version         compat.Version
		missed, deposed call.Request // deposed is in the survivor's log at the index of missed, and was not committed
		suspended       bool
		pushStopped     bool
		isCurrent       bool // the report has the backup's date
	}{
		{name: "a revocation", version: compat.V6, missed: revoke, suspended: true},
		{name: "a revocation that the backup cannot show", version: compat.V5, missed: revoke},
		{name: "another change at the same index", version: compat.V6, missed: revoke, deposed: grant, suspended: true},
		{name: "a new path", version: compat.V6, missed: updatePush(model.Push{URL: "https://a.test/new"}),
			pushStopped: true, isCurrent: true},
		{name: "a new secret", version: compat.V6, missed: newSecret, pushStopped: true, isCurrent: true},
		{name: "another setting", version: compat.V6, missed: unrelated, isCurrent: true},
		{name: "what may be a new path", version: compat.V5, missed: unrelated, pushStopped: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, lost := newHost(), New(firstFounding(3))
			for _, req := range []call.Request{&call.SetClusterVersion{Version: c.version}, &call.CreateTopic{Name: "hooks"},
				createPush(push), &call.ChangePolicy{Change: auth.Change{Op: auth.CreateToken, Token: token}}} {
				h.replay(t, lost, req)
			}
			survivor := New(firstFounding(3))
			if err := survivor.Restore(lost.Snapshot()); err != nil {
				t.Fatal(err)
			}
			unconfirmed := survivor.state.version + 1
			h.wall += 1e9
			if c.deposed != nil {
				new(*h).replay(t, survivor, c.deposed)
			}
			ownDate := LogTime(survivor)
			h.wall += 1e9
			h.replay(t, lost, c.missed)
			h.replay(t, lost, &call.CreateTopic{Name: "later"})
			backup := lost.BackupState()
			if bytes.Contains(backup, []byte(token.Hash)) {
				t.Fatal("the backup has a token")
			}

			metadata, _ := survivor.state.Group(model.MetaGroup)
			err := Recover(survivor, Recovery{Manifest: backup, Version: 1 << 36, Replicas: metadata.Replicas[:1],
				Unconfirmed: unconfirmed})
			if err != nil {
				t.Fatal(err)
			}
			if err := survivor.Restore(survivor.Snapshot()); err != nil {
				t.Fatal(err)
			}
			s := survivor.state
			caller, _ := s.policy.Lookup(token.Hash)
			if refusal := s.policy.CheckSuspension(caller); (refusal != nil) != c.suspended {
				t.Errorf("the token gets %v", refusal)
			}
			if d, _ := s.Subscription("hooks/s"); d.Settings.Push.Restored != c.pushStopped {
				t.Errorf("push is stopped: %t", d.Settings.Push.Restored)
			}
			wantDate := ownDate
			if c.isCurrent {
				wantDate = LogTime(lost)
			}
			isAccess := func(l call.Loss) bool { return l.Name == call.AccessLoss && l.LastTime == wantDate }
			if !slices.ContainsFunc(s.recovery.Losses, isAccess) {
				t.Errorf("the losses %+v lack the date %d", s.recovery.Losses, wantDate)
			}
			if s.clearLosses(); slices.ContainsFunc(s.recovery.Losses, isAccess) != c.suspended {
				t.Errorf("after clearing, the losses are %+v", s.recovery.Losses)
			}
			if s.confirmAccess(); s.policy.CheckSuspension(caller) != nil {
				t.Error("the token is refused after the confirmation")
			}
		})
	}
}
