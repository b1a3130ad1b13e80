package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	// defaultPolicyLag is the nodes' default for how long they use a policy that they cannot confirm.
	defaultPolicyLag = 30 * time.Second
	// strangerEvery is the number of calls of which the stranger repeats one.
	strangerEvery = 16
	// quotaBytesPerSecond is low enough to throttle the busiest runs at times.
	quotaBytesPerSecond = 64 << 10
)

// security makes the clients' calls as a principal that has only the rules that they need. Another principal, whose
// rules are for other names, repeats some of them. The methods accept a nil receiver.
type security struct {
	world         *world.World
	rand          *random.Stream
	app, stranger auth.Caller
}

// setUpSecurity creates the policy. Clients that start afterward are subject to it.
func (r *Runner) setUpSecurity(c *Client) string {
	o := &r.World.Opts
	if o.Load.Secured == 0 {
		return ""
	}
	s := &security{world: r.World, rand: r.World.Stream("security"),
		app:      auth.Caller{Principal: "app", Token: auth.HashOf("app")},
		stranger: auth.Caller{Principal: "stranger", Token: auth.HashOf("stranger")}}
	var qs []call.Client
	change := func(c auth.Change) { qs = append(qs, &call.Admin{Request: &call.ChangePolicy{Change: c}}) }
	grant := func(caller auth.Caller, resource string, permissions ...auth.Permission) {
		for _, p := range permissions {
			change(auth.Change{Op: auth.GrantPermission,
				Rule: auth.Rule{Principal: caller.Principal, Permission: p, Resource: resource}})
		}
	}
	for _, caller := range []auth.Caller{s.app, s.stranger} {
		change(auth.Change{Op: auth.CreateToken, Token: auth.Token{Hash: caller.Token, Principal: caller.Principal}})
	}
	for _, t := range o.Topics {
		grant(s.app, t.Name, auth.Publish, auth.Consume, auth.Manage)
	}
	grant(s.app, "dead*", auth.Publish, auth.Consume, auth.Manage)
	if o.Load.Group > 0 {
		grant(s.app, auth.GroupPrefix+"Group*", auth.Consume, auth.Manage)
	}
	if o.Load.Share > 0 {
		grant(s.app, auth.GroupPrefix+sharePrefix+"*", auth.Consume, auth.Manage)
	}
	grant(s.stranger, strangersTopic(o.Topics[0].Name)+"/*", auth.Consume, auth.Manage)
	if o.Load.Secured == config.SecuredWithQuotas {
		change(auth.Change{Op: auth.SetQuota, Quota: auth.Quota{Principal: s.app.Principal,
			PublishBytesPerSecond: quotaBytesPerSecond, ConsumeBytesPerSecond: quotaBytesPerSecond}})
	}
	stuck := r.All(c, 30*time.Second, "creating the policy", qs...)
	r.security = s
	return stuck
}

// strangersTopic returns a name that starts like a topic's, and that no topic has.
func strangersTopic(topic string) string { return topic + "-other" }

// liftQuotas lets the backlog drain at full speed.
func (r *Runner) liftQuotas() {
	if r.World.Opts.Load.Secured == config.SecuredWithQuotas {
		change := auth.Change{Op: auth.DeleteQuota, Quota: auth.Quota{Principal: r.security.app.Principal}}
		r.operator.must(&call.Admin{Request: &call.ChangePolicy{Change: change}}, model.NotFound)
	}
}

// needsAdmin reports whether a call of an ordinary client is one that only an admin or a node may make.
func needsAdmin(q call.Client) bool {
	admin, ok := q.(*call.Admin)
	if ok {
		_, ok = admin.Request.(*call.RegisterBroker)
	}
	return ok
}

// guard returns a call as it reaches a node.
func (s *security) guard(at *world.Node, q call.Client) call.Client {
	if s == nil || needsAdmin(q) {
		return q
	}
	if s.rand.IntN(strangerEvery) == 0 {
		s.repeatAsStranger(at, q)
	}
	return &call.Authenticated{Caller: s.app, Call: q, MaxLag: defaultPolicyLag}
}

func (s *security) repeatAsStranger(at *world.Node, q call.Client) {
	guarded := &call.Authenticated{Caller: s.stranger, Call: q, MaxLag: defaultPolicyLag}
	s.world.Call(at, "stranger", guarded, accessTimeout, func(result call.ClientResult, err *model.Error) {
		if err == nil && !isEmptyList(result) {
			s.world.Violate(deniedByDefault, "%s let a principal without a rule make a %T", at.ID, q)
		}
	})
}

func isEmptyList(result call.ClientResult) bool {
	switch r := result.(type) {
	case *call.GroupList:
		return len(r.Groups) == 0
	case *call.ListTopicsResult:
		return len(r.Topics) == 0
	case *call.ListSubscriptionsResult:
		return len(r.Subscriptions) == 0
	case *call.GetRoutingResult:
		return len(r.Topics) == 0
	}
	return false
}

// checkAllowed requires that no fault makes a node deny what the policy allows. Clients do not retry a denial.
func (s *security) checkAllowed(at *world.Node, q call.Client, err *model.Error) {
	if s != nil && err != nil && (err.Code == model.PermissionDenied || err.Code == model.Unauthenticated) {
		s.world.Violate(grantsApply, "%s refused a %T: %v", at.ID, q, err)
	}
}
