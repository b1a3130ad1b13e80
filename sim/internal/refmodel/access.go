package refmodel

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file follows docs/operations/security.md.

// unwrap returns a request's caller, which is nil without authentication, and its call.
func unwrap(q call.Client) (*auth.Caller, call.Client) {
	if a, ok := q.(*call.Authenticated); ok {
		return &a.Caller, a.Call
	}
	return nil, q
}

// MemberOf returns the subscription of a pull or a leave, and the member's name in the cluster.
// Both are empty for other requests.
func MemberOf(request call.Client) (ref string, id model.MemberID) {
	switch caller, q := unwrap(request); q := q.(type) {
	case *call.Pull:
		return q.Subscription, q.Member + suffix(caller)
	case *call.LeaveSubscription:
		return q.Subscription, q.Member + suffix(caller)
	}
	return "", ""
}

// suffix separates the member names of principals.
func suffix(caller *auth.Caller) model.MemberID {
	if caller == nil || caller.Builtin != 0 {
		return ""
	}
	return model.MemberID("." + auth.HashOf(caller.Principal).ID())
}

func (s *step) caller() *auth.Caller {
	caller, _ := unwrap(s.Request)
	return caller
}

// rules is what one caller may do.
type rules []auth.Rule

func (st *state) rulesOf(caller *auth.Caller) rules {
	switch {
	case caller == nil:
		return rules{{Permission: auth.Admin}}
	case caller.Builtin != 0:
		return rules{{Permission: caller.Builtin}}
	}
	return st.grantedTo(append(caller.Groups.Principals(), caller.Principal)...)
}

// grantedTo leaves out Kafka ACLs, because no request of a history comes from the Kafka listener.
func (st *state) grantedTo(principals ...string) rules {
	return slices.DeleteFunc(slices.Clone(st.rules), func(r auth.Rule) bool {
		return r.Permission > auth.Admin || !slices.Contains(principals, r.Principal)
	})
}

func covers(r auth.Rule, resource string) bool {
	if prefix, ok := strings.CutSuffix(r.Resource, "*"); ok {
		return strings.HasPrefix(resource, prefix)
	}
	return resource == r.Resource || strings.HasPrefix(resource, r.Resource+"/")
}

func (rs rules) allow(p auth.Permission, resource string) bool {
	return slices.ContainsFunc(rs, func(r auth.Rule) bool {
		return r.Permission == auth.Admin || r.Permission == p && (p == auth.Monitor || covers(r, resource))
	})
}

// show reports whether the caller may see the settings and status of a topic or subscription.
func (rs rules) show(resource string) bool {
	isTopic := !strings.Contains(resource, "/")
	return rs.allow(auth.Monitor, "") || rs.allow(auth.Consume, resource) || rs.allow(auth.Manage, resource) ||
		isTopic && (rs.allow(auth.Publish, resource) ||
			slices.ContainsFunc(rs, func(r auth.Rule) bool { return strings.HasPrefix(r.Resource, resource+"/") }))
}

// authorize reports whether the call is allowed, and adds a refusal if not.
func (s *step) authorize() bool {
	denial := s.denial(s.Request)
	s.refuseIf(denial != 0, denial)
	return denial == 0
}

// denial returns the code with which a request is denied, or 0.
func (st *state) denial(request call.Client) model.Code {
	caller, q := unwrap(request)
	if a, ok := request.(*call.Authenticated); ok &&
		(caller.Token != "" && !slices.Contains(st.tokens, caller.Token) || caller.Expires != 0 && caller.Expires <= a.Now) {
		return model.Unauthenticated
	}
	if caller != nil && caller.Builtin != auth.Admin && !st.allowed(st.rulesOf(caller), caller.Principal, q) {
		return model.PermissionDenied
	}
	return 0
}

func (st *state) allowed(rs rules, principal string, q call.Client) bool {
	switch q := q.(type) {
	case *call.Publish:
		return rs.allow(auth.Publish, q.Topic) && st.mayUseProducer(principal, q.Producer)
	case *call.PublishBatch:
		return rs.allow(auth.Publish, q.Topic) && st.mayUseProducer(principal, batch.View(q.Batch).Producer())
	case *call.OpenProducerCall:
		return slices.ContainsFunc(rs, func(r auth.Rule) bool {
			return r.Permission == auth.Admin || r.Permission == auth.Publish && (!q.Fence || covers(r, q.Topic))
		})
	case *call.Fetch:
		return rs.allow(auth.Consume, q.Topic)
	case *call.Pull:
		return rs.allow(auth.Consume, q.Subscription)
	case *call.Ack:
		return rs.allow(auth.Consume, q.Subscription)
	case *call.Nack:
		return rs.allow(auth.Consume, q.Subscription)
	case *call.ExtendLease:
		return rs.allow(auth.Consume, q.Subscription)
	case *call.LeaveSubscription:
		return rs.allow(auth.Consume, q.Subscription)
	case *call.Seek:
		return rs.allow(auth.Manage, q.Subscription)
	case *call.Snapshot:
		return rs.allow(auth.Manage, q.Subscription)
	case *call.CreateSubscriptionCall:
		return rs.mayDefine(q.Topic+"/"+q.Name, q.Settings.DeadLetterTopic) && (q.From == "" || rs.show(q.From)) &&
			rs.mayPush(q.Topic+"/"+q.Name, nil, q.Settings) &&
			(q.Options == nil || st.mayRetain(rs, st.topicNamed(q.Topic), q.Topic, q.Options))
	case *call.Admin:
		return st.mayChange(rs, q.Request, &call.Options{})
	}
	return st.mayCopy(rs, principal, q) || st.mayDescribe(rs, q)
}

// mayCopy covers the calls for scheduled messages and redrive.
func (st *state) mayCopy(rs rules, principal string, q call.Client) bool {
	switch q := q.(type) {
	case *call.Schedule:
		return rs.allow(auth.Publish, q.Topic) && st.mayUseProducer(principal, q.Producer)
	case *call.CancelScheduled:
		return rs.allow(auth.Publish, q.Topic)
	case *call.ListScheduled:
		return rs.allow(auth.Consume, q.Topic)
	case *call.Redrive:
		return rs.allow(auth.Consume, q.Topic+"/redrive")
	case *call.DismissDeadLetters:
		return rs.allow(auth.Consume, q.Topic+"/redrive")
	case *call.GetRedrive:
		return rs.show(q.Topic)
	}
	return false
}

func (st *state) mayDescribe(rs rules, q call.Client) bool {
	switch q := q.(type) {
	case *call.GetTopic:
		return rs.show(q.Name)
	case *call.GetSubscription:
		return rs.show(q.Subscription)
	case *call.ListSnapshots:
		return rs.show(q.Subscription)
	case *call.ListSubscriptions:
		return q.Topic == "" || rs.show(q.Topic)
	case *call.ListTopics:
		return true
	case *call.Lookup:
		if q.Alias == "" {
			return rs.show(q.Topic)
		}
		d := st.subAliased(q.Alias)
		return d == nil || rs.show(d.ref)
	case *call.GetCluster:
		return rs.allow(auth.Monitor, "")
	}
	return false
}

func (st *state) mayChange(rs rules, q call.Request, o *call.Options) bool {
	switch q := q.(type) {
	case *call.WithOptions:
		return st.mayChange(rs, q.Request, &q.Options)
	case *call.CreateTopic:
		return rs.allow(auth.Manage, q.Name)
	case *call.UpdateTopic:
		return rs.allow(auth.Manage, q.Name)
	case *call.DeleteTopic:
		return rs.allow(auth.Manage, q.Name)
	case *call.DetachTopic:
		return rs.allow(auth.Manage, q.Name)
	case *call.DeleteSubscription:
		return rs.allow(auth.Manage, q.Subscription)
	case *call.UpdateSubscription:
		var t *topic
		set, target := q.Settings, q.Settings.DeadLetterTopic
		if d := st.subNamed(q.Subscription); d != nil {
			if t = st.topicOf(d); set.MaxAttempts != model.Unlimited && (set.Filter != "" || set.MaxAttempts != 0) {
				target = cmp.Or(target, d.settings.DeadLetterTopic)
			}
		}
		name, _, _ := strings.Cut(q.Subscription, "/")
		return rs.mayDefine(q.Subscription, target) && st.mayRetain(rs, t, name, o) &&
			rs.mayPush(q.Subscription, st.subNamed(q.Subscription), set)
	}
	return rs.allow(auth.Admin, "")
}

func (rs rules) mayDefine(ref, deadLetterTopic string) bool {
	return rs.allow(auth.Manage, ref) &&
		(deadLetterTopic == "" || rs.allow(auth.Consume, ref) && rs.allow(auth.Publish, deadLetterTopic))
}

// mayRetain reports whether a subscription may keep a topic's messages as long as the options ask.
func (st *state) mayRetain(rs rules, t *topic, name string, o *call.Options) bool {
	return o.Retention == 0 || rs.allow(auth.Manage, name) || t != nil && o.Retention <= st.retention(t)
}

func (st *state) mayUseProducer(principal string, id model.ProducerID) bool {
	p := st.producer(id)
	return p == nil || p.owner == "" || p.owner == principal
}

func (s *step) changePolicy(c *auth.Change) {
	revoked := func(h auth.Hash) bool { return h.ID() == c.TokenID }
	s.refuseIf(c.Op == auth.RevokeToken && !slices.ContainsFunc(s.tokens, revoked) ||
		c.Op == auth.RevokePermission && !slices.Contains(s.rules, c.Rule), model.NotFound)
	declaration := auth.RuleSource{Rule: c.Rule, Source: c.Source}
	isWithdrawal := c.Op == auth.RevokePermission && c.Source != ""
	s.refuseIf(isWithdrawal && !slices.Contains(s.declarations, declaration), model.NotFound)
	if s.refused() {
		return
	}
	switch c.Op {
	case auth.CreateToken:
		s.tokens = append(slices.Clip(s.tokens), c.Token.Hash)
	case auth.RevokeToken:
		s.tokens = slices.DeleteFunc(slices.Clone(s.tokens), revoked)
	case auth.GrantPermission:
		s.rules = append(slices.Clip(s.rules), c.Rule)
		if c.Source != "" {
			s.declarations = append(slices.Clip(s.declarations), declaration)
		}
	case auth.RevokePermission:
		s.declarations = slices.DeleteFunc(slices.Clone(s.declarations), func(d auth.RuleSource) bool {
			return d == declaration || (d.Rule == c.Rule && !isWithdrawal)
		})
		if slices.ContainsFunc(s.declarations, func(d auth.RuleSource) bool { return d.Rule == c.Rule }) {
			return
		}
		s.rules = slices.DeleteFunc(slices.Clone(s.rules), func(r auth.Rule) bool { return r == c.Rule })
	default: // quotas are not modeled
	}
}
