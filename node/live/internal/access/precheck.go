package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The checks in this file refuse a request before it is decoded. They use this node's copy of the policy, and
// never replace the gateway's check of the decoded call.

// largeRequestPermission returns the permission without which a method's caller has no use for a large request,
// or anyPrincipal if any rule will do.
func largeRequestPermission(method string) auth.Permission {
	switch method {
	case "Publish", "PublishBatch", "Schedule", "CancelScheduled", "OpenProducer":
		return auth.Publish
	case "Ack", "Nack", "ExtendLease", "Acknowledge", "ModifyAckDeadline", "StreamingPull", "Tail":
		return auth.Consume
	}
	return anyPrincipal
}

// CheckLargeRequest requires a procedure's permission on at least one resource. The request names its resource
// only once it is decoded, and a caller that passes could send an equally large one that is allowed.
// A publish must also be within its quota.
func (g *Guard) CheckLargeRequest(ctx context.Context, procedure string) *model.Error {
	s := SessionOf(ctx)
	if s == nil {
		return nil
	}
	method := procedure[strings.LastIndexByte(procedure, '/')+1:]
	needed := largeRequestPermission(method)
	suffice := func(rules auth.Rules) bool {
		return slices.ContainsFunc(rules, func(r auth.Rule) bool {
			return needed == anyPrincipal || r.Permission == needed || r.Permission == auth.Admin
		})
	}
	rules, err := g.auth.currentRules(ctx, s, suffice)
	publishes := method == "Publish" || method == "PublishBatch" || method == "Schedule"
	switch {
	case err != nil:
		return err
	case suffice(rules) && publishes:
		return g.CheckPublishQuota(ctx)
	case suffice(rules):
		return nil
	case needed == anyPrincipal:
		// On an upgraded connection, the method's name is arbitrary text.
		method, err = "LargeRequest", model.Errorf(model.PermissionDenied, "principal %q has no permissions", s.Principal)
	default:
		err = model.Errorf(model.PermissionDenied, "principal %q lacks the %s permission", s.Principal, needed)
	}
	return g.Refuse(ctx, &call.CheckAccess{Action: method}, err)
}

// CheckPublish returns the errors of the topics to which the caller may not publish.
func (g *Guard) CheckPublish(ctx context.Context, topics []string) (refused map[string]*model.Error) {
	s := SessionOf(ctx)
	if s == nil {
		return nil
	}
	rules, failure := g.auth.currentRules(ctx, s, func(rules auth.Rules) bool {
		return !slices.ContainsFunc(topics, func(topic string) bool { return !rules.Allow(auth.Publish, topic) })
	})
	refused = map[string]*model.Error{}
	for _, topic := range topics {
		switch {
		case refused[topic] != nil || rules.Allow(auth.Publish, topic):
		case failure != nil:
			refused[topic] = failure
		default:
			refused[topic] = g.Refuse(ctx, &call.PublishBatch{}, model.Errorf(model.PermissionDenied,
				"principal %q lacks the %s permission on %.260q", s.Principal, auth.Publish, topic))
		}
	}
	return refused
}

// CheckPublishQuota returns THROTTLED while a publish of the caller would be.
func (g *Guard) CheckPublishQuota(ctx context.Context) *model.Error {
	s := SessionOf(ctx)
	if s == nil || g.auth.policy.Load().QuotaOf(s.Caller).PublishBytesPerSecond == 0 {
		return nil
	}
	_, err := g.Ask(ctx, &call.CheckAccess{Action: "PublishBatch", PublishQuota: true}, 0)
	return err
}

// StoredRules lists the caller's rules as this node knows them. Without authentication, they allow everything.
func (g *Guard) StoredRules(ctx context.Context) []auth.Rule {
	s := SessionOf(ctx)
	if s == nil {
		return []auth.Rule{{Permission: auth.Admin}}
	}
	return g.auth.policy.Load().StoredRulesOf(s.Caller)
}

// RulesFor returns the rules for the request in ctx. It first reads the policy again if they do not suffice.
// After an error they may be stale.
func (g *Guard) RulesFor(ctx context.Context, suffice func(auth.Rules) bool) (auth.Rules, *model.Error) {
	s := SessionOf(ctx)
	if s == nil {
		return auth.Rules{{Permission: auth.Admin}}, nil
	}
	return g.auth.currentRules(ctx, s, suffice)
}

// currentRules returns a session's rules. If they do not suffice it reads the policy again first, so that a new
// rule works at once. After an error, the rules may be stale.
func (a *authenticator) currentRules(ctx context.Context, s *session, suffice func(auth.Rules) bool,
) (auth.Rules, *model.Error) {
	if rules := a.policy.Load().RulesOf(s.Caller); s.Builtin != 0 || suffice(rules) {
		return rules, nil
	}
	err := a.awaitSync(ctx)
	policy := a.policy.Load()
	// A suspended policy has no rules, and clients would take the denial as final.
	return policy.RulesOf(s.Caller), cmp.Or(err, policy.CheckSuspension(s.Caller))
}
