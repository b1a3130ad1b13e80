package refmodel

import (
	"math"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const day = 24 * time.Hour

// options draws the options that a creation or update of a topic or subscription can have.
func (g *Generator) options(creation, subscription bool) (o call.Options) {
	if key := optional(g, "labels", "a", "b"); key != "" {
		o.Labels = model.Labels{{Key: key, Value: random.Pick(g.rand, "", "v")}}
	}
	if key := optional(g, "remove labels", "a", "b"); key != "" && !creation {
		o.RemoveLabels = []string{key}
	}
	o.Exclusive = creation && g.option("exclusive")
	if subscription {
		o.Retention = optional(g, "subscription retention", time.Hour, 20*day)
	}
	if key := optional(g, "Kafka config", "segment.ms", "preallocate"); key != "" && !subscription {
		o.KafkaConfig = model.Labels{{Key: key, Value: random.Pick(g.rand, "", "1")}}
	}
	if key := optional(g, "remove Kafka config", "segment.ms", "preallocate"); key != "" && !subscription && !creation {
		o.RemoveKafkaConfig = []string{key}
	}
	if creation && subscription {
		o.Alias = optional(g, "alias", "first", "second")
	}
	return o
}

func (g *Generator) withOptions(q call.Request, creation, subscription bool) call.Client {
	if g.option("options") {
		q = &call.WithOptions{Request: q, Options: g.options(creation, subscription)}
	}
	return &call.Admin{Request: q, Force: true} // the model adds partitions whatever the backlog
}

func (g *Generator) topicSettings(valid bool) model.TopicSettings {
	s := model.TopicSettings{Replicas: optional[uint32](g, "replicas", 3),
		RetentionTime:   optional(g, "retention", 2*time.Hour, 10*day, model.RetentionForever),
		RetentionBytes:  optional[uint64](g, "retention bytes", 1<<30, math.MaxUint64),
		MaxMessageBytes: optional[uint32](g, "max message bytes", 1<<10, 2<<20)}
	s.LocalRetentionTime = optional(g, "local retention", time.Second, time.Second, time.Hour, model.NoLocalRetention)
	if !valid && g.rarely("long local retention") {
		s.LocalRetentionTime = day
	}
	return s
}

// createTopic draws a creation. If valid is set, it succeeds unless the topic exists.
func (g *Generator) createTopic(name string, valid bool) call.Client {
	q := &call.CreateTopic{Name: name}
	if name != DeadLetterTopic {
		q.Owner, q.Partitions = optional(g, "owner", "ann", "bob"), g.rand.Uint32N(4)
		q.Settings = g.topicSettings(valid)
	}
	return g.withOptions(q, true, false)
}

func (g *Generator) changeTopic() call.Client {
	name := g.topic()
	switch g.rand.IntN(8) {
	case 0:
		return g.asAnyone(g.createTopic(name, false))
	case 1:
		return g.asAnyone(&call.Admin{Request: random.Pick[call.Request](g.rand, &call.DetachTopic{Name: name},
			&call.DeleteTopic{Name: name, Force: g.rand.IntN(2) == 0})})
	case 2, 3:
		q := &call.DeleteTopic{Name: DeadLetterTopic, Force: g.rand.IntN(4) > 0}
		return g.asAnyone(&call.Admin{Request: q})
	}
	q := &call.UpdateTopic{Name: name, Partitions: optional[uint32](g, "more partitions", 2, 3, 4),
		Settings: g.topicSettings(false)}
	return g.asAnyone(g.withOptions(q, false, false))
}

// subscriptionSettings draws the settings that both a creation and an update can have.
func (g *Generator) subscriptionSettings() model.SubscriptionSettings {
	const second = time.Second
	s := model.SubscriptionSettings{
		AckDeadline:        optional(g, "ack deadline", second, 3*second, second, 3*second, 600*second),
		SessionTimeout:     optional(g, "session timeout", 2*second, 5*second, 600*second),
		MinBackoff:         optional(g, "min backoff", time.Millisecond, second/4, second),
		MaxBackoff:         optional(g, "max backoff", second, 2*second, time.Hour),
		MaxInFlight:        optional(g, "limit", 2, 6, 1_000_000, model.Unlimited),
		MaxAttempts:        optional[uint32](g, "attempts", 1, 2, 2, 3, 3, 4, 1000),
		MaxInFlightMember:  optional(g, "member limit", 1, 4, 1_000_000, model.Unlimited),
		ExpireWhenUnusedIn: optional(g, "expiry", day, model.NeverExpires)}
	if s.MaxAttempts != 0 {
		s.DeadLetterTopic = DeadLetterTopic
		s.CircuitBreaker = model.Off // see Control
	}
	if g.option("filter") {
		e := g.expression(g.rand.IntN(3))
		s.Filter, g.Filters[e.text] = e.text, e.matches
	}
	return s
}

func (g *Generator) createSubscription() call.Client {
	return g.asAnyone(g.createSubscriptionNamed(random.Pick(g.rand, g.subscription(), "t/x"), false))
}

// createSubscriptionNamed draws a creation. If valid is set, it succeeds on a new cluster.
func (g *Generator) createSubscriptionNamed(ref string, valid bool) call.Client {
	q := &call.CreateSubscriptionCall{Start: g.start(), Settings: g.subscriptionSettings()}
	q.Topic, q.Name, _ = strings.Cut(ref, "/")
	set := &q.Settings
	set.Mode, set.KeyOrdered = g.mode, g.mode == model.ModeShared && g.rand.IntN(2) == 0
	set.Push = g.push(valid)
	if set.AckDeadline == 0 && g.rand.IntN(8) > 0 {
		set.AckDeadline = 2 * time.Second // the default outlasts most runs
	}
	if g.option("options") {
		q.Options = new(g.options(true, true))
		if valid && ref != g.subscriptions[0] {
			q.Options.Alias = ""
		}
	}
	if !valid {
		q.From, set.Mode = optional(g, "copy cursors", g.subscription()), random.Pick(g.rand, g.mode, g.mode, 1-g.mode)
	}
	return q
}

func (g *Generator) updateSubscription() call.Client {
	q := &call.UpdateSubscription{Subscription: g.subscription(), Settings: g.subscriptionSettings()}
	set := &q.Settings
	set.Push = g.push(false)
	switch g.rand.IntN(12) {
	case 0:
		set.MaxAttempts, set.DeadLetterTopic = model.Unlimited, ""
	case 1, 2:
		set.DeadLetterTopic = ""
	case 3:
		set.Mode, set.KeyOrdered = model.ModeShared, g.rand.IntN(2) == 0
	}
	return g.asAnyone(g.withOptions(q, false, true))
}

func (g *Generator) deleteSubscription() call.Client {
	return g.asAnyone(&call.Admin{Request: &call.DeleteSubscription{Subscription: g.subscription()}})
}

// observeChange tracks partition counts, and plans to replace what a change has deleted.
func (g *Generator) observeChange(q call.Request) {
	replace := func(topic string) {
		g.missing = append(g.missing, g.createTopic(topic, true))
		if ref := topic + "/s"; topic != DeadLetterTopic {
			g.missing = append(g.missing, g.createSubscriptionNamed(ref, true))
		}
	}
	switch q := q.(type) {
	case *call.CreateTopic:
		g.partitions[q.Name] = max(1, q.Partitions)
	case *call.UpdateTopic:
		g.partitions[q.Name] = max(g.partitions[q.Name], q.Partitions)
	case *call.DeleteTopic:
		replace(q.Name)
	case *call.DetachTopic:
		g.missing = append(g.missing, g.createTopic(q.Name, true),
			&call.Admin{Request: &call.DeleteSubscription{Subscription: q.Name + "/s"}})
	case *call.DeleteSubscription:
		g.missing = append(g.missing, g.createSubscriptionNamed(q.Subscription, true))
	}
}

func (g *Generator) describe() call.Client {
	moment := &model.Start{Kind: model.StartTime, Time: random.Pick(g.rand, g.moments...)}
	return g.asAnyone(random.Pick[call.Client](g.rand, &call.ListTopics{}, &call.GetCluster{},
		&call.GetTopic{Name: g.topic(), Locate: random.Pick(g.rand, nil, new(g.start()), moment, moment)},
		&call.ListSubscriptions{Topic: optional(g, "topic", g.topic())},
		&call.ListSnapshots{Subscription: g.subscription()},
		&call.Lookup{Topic: g.topic(), Alias: optional(g, "alias", "first", "second"), Fresh: g.option("fresh")}))
}

func policy(c auth.Change) call.Client { return &call.Admin{Request: &call.ChangePolicy{Change: c}} }

var token = auth.Token{Hash: auth.HashOf("secret"), Principal: "a"}

// enableAccessControl adds callers of every kind, and returns the changes that give them some rights.
func (g *Generator) enableAccessControl() []call.Client {
	a := &auth.Caller{Principal: "a", Token: token.Hash}
	b := &auth.Caller{Principal: "oidc:b", Expires: g.now + model.Wall(day)}
	member := &auth.Caller{Principal: b.Principal, Expires: b.Expires, Groups: auth.GroupsOf("g", "h")}
	g.callers = append(g.callers, a, a, a, b, member, member)
	g.callers = append(g.callers, random.Pick(g.rand, &auth.Caller{Principal: "oidc:b", Expires: g.now},
		&auth.Caller{Principal: "file:admin", Builtin: auth.Admin},
		&auth.Caller{Principal: "file:monitor", Builtin: auth.Monitor}))
	changes := []call.Client{policy(auth.Change{Op: auth.CreateToken, Token: token})}
	for range 8 {
		changes = append(changes, policy(auth.Change{Op: auth.GrantPermission, Rule: g.rule()}))
	}
	return changes
}

func (g *Generator) rule() auth.Rule {
	r := auth.Rule{Principal: random.Pick(g.rand, "a", "a", "oidc:b", "oidc-group:g", "oidc-group:h"),
		Resource:   random.Pick(g.rand, "t", "*", "t/s", "t/*", "d*"),
		Permission: random.Pick(g.rand, auth.Publish, auth.Consume, auth.Consume, auth.Manage)}
	if r.Permission == auth.Publish {
		r.Resource, _, _ = strings.Cut(r.Resource, "/")
	}
	if g.rarely("cluster permission") {
		r.Permission, r.Resource = random.Pick(g.rand, auth.Monitor, auth.Admin), ""
	}
	if g.rarely("Kafka ACL") { // it gives these callers nothing
		r = auth.Rule{Principal: random.Pick(g.rand, r.Principal, auth.Everyone),
			Permission: random.Pick(g.rand, auth.KafkaAll, auth.KafkaRead, auth.KafkaWrite),
			Resource:   random.Pick(g.rand, "t", "*", auth.KafkaCluster)}
	}
	g.rules = append(g.rules, r)
	return r
}

func (g *Generator) changePolicy() call.Client {
	granted := g.rule()
	source := optional(g, "rule source", "a.yaml", "b.yaml")
	return g.asAnyone(policy(random.Pick(g.rand, auth.Change{Op: auth.CreateToken, Token: token},
		auth.Change{Op: auth.RevokeToken, TokenID: token.Hash.ID()}, auth.Change{Op: auth.GrantPermission, Rule: granted},
		auth.Change{Op: auth.GrantPermission, Rule: random.Pick(g.rand, g.rules...), Source: source},
		auth.Change{Op: auth.RevokePermission, Rule: random.Pick(g.rand, g.rules...), Source: source})))
}
