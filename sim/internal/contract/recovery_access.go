package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file is the part of recoveryCheck that revokes access while the survivors are away.

const (
	hook                         = "hooked/push"
	oldURL, newURL model.PushURL = "https://example.com/old", "https://example.com/new"
)

// accessChanges has the times of acknowledged changes, or 0.
type accessChanges struct {
	revokedAt, movedAt model.Wall
	wasAttempted       bool
	isInBackup         bool // if the cluster has one
}

func (d *disaster) grantAccess() {
	for _, name := range []string{"revoked", "kept"} {
		d.admin(changePolicy(auth.Change{Op: auth.CreateToken, Token: auth.Token{Hash: auth.HashOf(name), Principal: name}}))
		d.grant(name, auth.Monitor, "")
	}
	d.admin(&call.CreateTopic{Name: "hooked"})
	d.must(&call.CreateSubscriptionCall{Topic: "hooked", Name: "push",
		Settings: settings{Mode: model.ModeShared, Push: model.Push{URL: oldURL}}})
}

// changeAccess takes a function that returns nil if a request fails.
func (d *disaster) changeAccess(attempt func(call.Client) call.ClientResult) {
	change := func(at *model.Wall, q call.Request) {
		if d.rand.IntN(3) == 0 {
			return
		}
		d.access.wasAttempted = true
		if before := d.lost[0].Now().Wall; attempt(admin(q)) != nil {
			*at = before
		}
	}
	change(&d.access.revokedAt, changePolicy(auth.Change{Op: auth.RevokeToken, TokenID: auth.HashOf("revoked").ID()}))
	d.wait(10 * time.Millisecond)
	moved := settings{Push: model.Push{URL: newURL}}
	change(&d.access.movedAt, &call.UpdateSubscription{Subscription: hook, Settings: moved})
}

// checkAccess requires that nothing revoked works again, unless the backup cannot tell and the operator is warned.
func (d *disaster) checkAccess() {
	works := func(principal string) bool {
		return d.await(d.send(d.LeaderOf(model.MetaGroup), as(principal, &call.GetCluster{}))).err == nil
	}
	d.eventually("the metadata has a leader", func() bool { return d.LeaderOf(model.MetaGroup) != nil })
	catalog := d.LeaderOf(model.MetaGroup).Host.Shard().Catalog()
	isInBackup := d.access.isInBackup && d.Objects.Store != nil && !d.withoutStore
	if at := d.access.revokedAt; at != 0 && works("revoked") {
		d.require(!isInBackup, "a revoked token works, although the backup knows")
		d.checkWarning("the revocation of a token", at)
	}
	subscription, _ := catalog.Subscription(hook)
	if push, at := subscription.Settings.Push, d.access.movedAt; at != 0 && push.URL == oldURL && !push.Restored {
		d.require(!isInBackup, "push uses its former URL, although the backup knows")
		d.checkWarning("the change of a push URL", at)
	}

	isSuspended := call.PolicyOf(catalog).Suspended
	d.equal("the suspension in the plan", d.plan.AccessSuspended, isSuspended)
	d.require(d.access.wasAttempted || (!isSuspended && !subscription.Settings.Push.Restored),
		"access is suspended, although it has not changed")
	d.require(works("kept") != isSuspended, "a token works: %t; suspended: %t", works("kept"), isSuspended)
	if isSuspended {
		d.admin(&call.ConfirmAccess{})
		d.require(works("kept"), "a token does not work after the confirmation")
	}
}

// checkWarning requires that the plan and the report give a date before a change that was undone.
func (d *disaster) checkWarning(change string, at model.Wall) {
	warns := func(l call.Loss) bool { return l.Name == call.AccessLoss && l.LastTime <= at }
	d.require(slices.ContainsFunc(d.plan.Planned, warns), "%s was undone, and the plan was %+v", change, d.plan.Planned)
	d.require(slices.ContainsFunc(d.losses, warns), "%s was undone, and the report is %+v", change, d.losses)
}

func changePolicy(c auth.Change) call.Request { return &call.ChangePolicy{Change: c} }

func (c *cluster) grant(principal string, p auth.Permission, resource string) {
	c.admin(changePolicy(auth.Change{Op: auth.GrantPermission,
		Rule: auth.Rule{Principal: principal, Permission: p, Resource: resource}}))
}

func as(principal string, q call.Client) call.Client {
	return &call.Authenticated{Caller: auth.Caller{Principal: principal, Token: auth.HashOf(principal)}, Call: q,
		MaxLag: 5 * time.Second}
}
