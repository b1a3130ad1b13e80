package contract

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

func (c *cluster) policy() *auth.Policy { return c.must(&call.GetPolicy{}).(*auth.Policy) }

func ruleChange(op auth.Op, principal string, p auth.Permission, resource string) call.Client {
	return admin(changePolicy(auth.Change{Op: op,
		Rule: auth.Rule{Principal: principal, Permission: p, Resource: resource}}))
}

func createToken(t auth.Token) call.Client {
	return admin(changePolicy(auth.Change{Op: auth.CreateToken, Token: t}))
}

func revokeToken(id string) call.Client {
	return admin(changePolicy(auth.Change{Op: auth.RevokeToken, TokenID: id}))
}

// policyChanges checks that the policy stores exactly the valid changes, and what they mean.
func policyChanges(c *cluster) {
	c.start(1, func(n *node.Config) { n.Core.Limits.UncommittedBytes = 0 })
	c.subscribe("s", settings{})
	token := auth.Token{Hash: auth.HashOf("a"), Principal: "a", Description: strings.Repeat("d", 256), Creator: "root",
		Created: 1, Expires: math.MaxInt64}
	c.must(createToken(token))
	c.must(createToken(token))
	c.invalidPolicyChanges()
	c.resourcePatterns()
	c.credentials()
	quota := c.defaultQuota()
	c.wait(time.Second) // for a checkpoint
	c.disrupt()
	got := c.policy()
	c.equal("tokens", got.Tokens, []auth.Token{token})
	c.equal("quotas", got.Quotas, []auth.Quota{quota})
	c.equal("rules", got.Rules, "[a publish t a consume t]")

	const limit = 256
	principal := random.Pick(c.rand, "cert:", "oidc:") + strings.Repeat("P", 315)
	c.equal("rules accepted for one principal", c.burst(c.anyNode(), limit+1, model.FailedPrecondition,
		func(i int) call.Client {
			return ruleChange(auth.GrantPermission, principal, auth.Manage, fmt.Sprint("t", i))
		}), limit)
}

func (c *cluster) invalidPolicyChanges() {
	before := *c.policy()
	for _, name := range []string{"", "Upper", "cert:", "ldap:a", "oidc:\n", "oidc:\xff",
		"cert:" + strings.Repeat("p", 316)} {
		c.refused("principal", ruleChange(auth.GrantPermission, name, auth.Admin, ""),
			admin(changePolicy(auth.Change{Op: auth.SetQuota, Quota: auth.Quota{Principal: name}})))
	}
	hash := auth.HashOf("b")
	for _, text := range []string{"\xff", strings.Repeat("d", 257)} {
		c.refused("description", createToken(auth.Token{Hash: hash, Principal: "b", Description: text}))
	}
	c.refused("principal", createToken(auth.Token{Hash: hash, Principal: "cert:b"}))
	c.refused("hash", createToken(auth.Token{Hash: hash[1:], Principal: "b"}))
	c.refused("id", revokeToken("abc"), revokeToken(strings.Repeat("x", 16)))
	c.refused("op", ruleChange(0, "a", auth.Admin, ""))
	c.refused("permission", ruleChange(auth.GrantPermission, "a", 0, "t"))
	c.refused("resource", ruleChange(auth.GrantPermission, "a", auth.Admin, "t"),
		ruleChange(auth.GrantPermission, "a", auth.Consume, "t/"), ruleChange(auth.GrantPermission, "a", auth.Consume, "t+*"))
	c.refused(model.AlreadyExists, createToken(auth.Token{Hash: auth.HashOf("a"), Principal: "b"}))
	c.refused(model.NotFound, revokeToken(hash.ID()), ruleChange(auth.RevokePermission, "a", auth.Admin, ""),
		admin(changePolicy(auth.Change{Op: auth.DeleteQuota, Quota: auth.Quota{Principal: "a"}})))
	c.equal("policy after invalid changes", *c.policy(), before)
}

// resourcePatterns gives "a" one rule at a time.
func (c *cluster) resourcePatterns() {
	requests := []call.Client{&call.Lookup{Topic: "t"}, &call.GetSubscription{Subscription: sub},
		&call.Pull{Subscription: sub, Member: "m"}, &call.Fetch{Topic: "t"}, &call.Fetch{Topic: "tt"},
		admin(&call.ResizeTopic{UpdateTopic: call.UpdateTopic{Name: "t"}}),
		withOptions(&call.UpdateTopic{Name: "t"}, call.Options{}), &call.GetCluster{}, &call.CheckAccess{}}
	for _, r := range []struct {
		permission auth.Permission
		resource   string
		allowed    string // by request
	}{
		{auth.Consume, "*", "yyyyy---y"}, {auth.Consume, "t", "yyyy----y"}, {auth.Consume, "t/*", "yyy-----y"},
		{auth.Consume, sub, "yyy-----y"}, {auth.Consume, "t/ss", "y-------y"}, {auth.Consume, "tt", "----y---y"},
		{auth.Consume, "u/s", "--------y"}, {auth.Publish, "t", "y-------y"}, {auth.Manage, "t", "yy---yy-y"},
		{auth.Monitor, "", "yy-----yy"}, {auth.Admin, "", "yyyyyyyyy"},
	} {
		c.grant("a", r.permission, r.resource)
		for i, q := range requests {
			err := c.try(as("a", q)).err
			c.require((r.allowed[i] == '-') == (err != nil && err.Code == model.PermissionDenied),
				"%s with %s on %q: %v", describe(q), r.permission, r.resource, err)
		}
		c.must(ruleChange(auth.RevokePermission, "a", r.permission, r.resource))
	}
}

// credentials checks built-in and expiring credentials, and that errors name no hidden resource.
func (c *cluster) credentials() {
	with := func(caller auth.Caller, q call.Client) call.Client {
		return &call.Authenticated{Caller: caller, Call: q, MaxLag: time.Minute}
	}
	monitor := auth.Caller{Principal: "node", Builtin: auth.Monitor}
	c.refused(model.PermissionDenied, with(monitor, &call.Fetch{Topic: "t"}))
	c.admin(&call.CreateTopic{Name: "secrets"})
	c.grant("a", auth.Consume, "secret")
	typo := &call.GetTopic{Name: "secret"}
	c.mentions(c.refused(model.NotFound, with(monitor, typo)).Message, "secrets")
	c.require(!strings.Contains(c.refused(model.NotFound, as("a", typo)).Message, "secrets"),
		"an error names a hidden topic")
	c.must(ruleChange(auth.RevokePermission, "a", auth.Consume, "secret"))

	c.grant("a", auth.Consume, "t")
	c.refused("member", as("a", &call.Pull{Subscription: sub, Member: model.MemberID(strings.Repeat("m", 128))}))
	n, expiring := c.anyNode(), auth.Caller{Principal: "a", Expires: model.Wall(time.Second)}
	read := c.send(n, with(expiring, &call.Fetch{Topic: "t", Wait: 10 * time.Second}))
	for _, expired := range []bool{false, true} {
		c.wait(600 * time.Millisecond)
		c.await(c.send(n, &call.GetPolicy{}))
		c.equal("the waiting read has ended", read.done, expired)
	}
	c.failed("read with an expired token", read.err, model.Unauthenticated)
}

// defaultQuota checks that the default quota limits pulls, and that refused publishes are refunded.
func (c *cluster) defaultQuota() auth.Quota {
	quota := auth.Quota{Principal: "*", PublishBytesPerSecond: 1000, ConsumeBytesPerSecond: 1100, Connections: 7}
	c.admin(changePolicy(auth.Change{Op: auth.SetQuota, Quota: quota}))
	c.grant("a", auth.Publish, "t")
	n, large := c.anyNode(), batch.Message{Payload: make([]byte, 3000)}
	send := func(q call.Client) *response { return c.await(c.send(n, as("a", q))) }
	gap := numbered(c.must(as("a", &call.OpenProducerCall{Name: "p"})).(*call.OpenProducerCallResult), 1)
	gap.Messages[0] = large
	c.failed("batch without a predecessor", send(gap).err, model.ReasonSequenceUnknown)
	c.require(send(publishTo(0, large, large)).err == nil, "a refused publish used the quota")
	c.failed("publish above the default quota", send(publishTo(0, large)).err, "publish_quota")
	r := send(&call.Pull{Subscription: sub, Member: "m", Wait: time.Second})
	c.require(r.err == nil, "pull within the quota: %v", r.err)
	c.equal("deliveries within the quota", delivered(r.result.(*call.PullResult)), span(0, 1))
	c.failed("pull above the default quota", send(&call.Pull{Subscription: sub, Member: "m"}).err, "consume_quota")
	return quota
}
