package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func changePolicy(c auth.Change) call.Request { return &call.ChangePolicy{Change: c} }

func (c *cluster) grant(principal string, p auth.Permission, resource string) {
	c.admin(changePolicy(auth.Change{Op: auth.GrantPermission,
		Rule: auth.Rule{Principal: principal, Permission: p, Resource: resource}}))
}

func as(principal string, q call.Client) call.Client {
	return &call.Authenticated{Caller: auth.Caller{Principal: principal, Token: auth.HashOf(principal)}, Call: q,
		MaxLag: 5 * time.Second}
}

// accessControl checks the validation of rules, the permissions for node operations, and quotas.
func accessControl(c *cluster) {
	c.start(1)
	for _, name := range []string{"a", "b"} {
		c.admin(changePolicy(auth.Change{Op: auth.CreateToken, Token: auth.Token{Hash: auth.HashOf(name), Principal: name}}))
	}
	for _, resource := range []string{"", "*t", sub, "t+"} {
		c.refused("resource", admin(changePolicy(auth.Change{Op: auth.GrantPermission,
			Rule: auth.Rule{Principal: "a", Permission: auth.Publish, Resource: resource}})))
	}
	for _, p := range []auth.Permission{auth.Publish, auth.Consume, auth.Manage} {
		c.grant("a", p, "*")
	}
	c.grant("b", auth.Publish, "t")
	c.disrupt()
	c.refused(model.PermissionDenied, as("a", admin(&call.DrainNode{Node: "n1"})), as("a", &call.GetPolicy{}))
	c.quotas()
}

func (c *cluster) quotas() {
	quota := auth.Quota{Principal: "a", PublishBytesPerSecond: 1000, ConsumeBytesPerSecond: 1000}
	c.admin(changePolicy(auth.Change{Op: auth.SetQuota, Quota: quota}))
	n, large := c.anyNode(), []batch.Message{{Payload: make([]byte, 1500)}}
	send := func(principal string, q call.Client) *model.Error { return c.await(c.send(n, as(principal, q))).err }
	publish := publishTo(0, large...)
	for _, q := range []call.Client{&call.PublishBatch{Topic: "t", Batch: batch.Encode(large, batch.Options{})},
		&call.Fetch{Topic: "t"}, publish} {
		c.wait(3 * time.Second)
		c.require(send("a", q) == nil, "%T was refused within the quota", q)
		err := send("a", q)
		c.failed("request above the quota", err, model.ReasonThrottled)
		c.require(send("b", publish) == nil, "another principal was refused")
		c.wait(err.RetryAfter)
		c.require(send("a", q) == nil, "%T was refused after its retry delay", q)
	}
	c.admin(changePolicy(auth.Change{Op: auth.DeleteQuota, Quota: quota}))
	c.require(send("a", publish) == nil, "a deleted quota still applies")
}
