package workload

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Checks of access control.
const (
	grantsApply      = "granted access works on every node"
	revocationsApply = "revoked access ends within the lag"
	deniedByDefault  = "access needs a rule"
)

const (
	policyLag     = 500 * time.Millisecond // shorter than most partitions
	accessTimeout = 2 * time.Second
)

// tenant is a principal that gets a token and a rule, uses them on random nodes and loses one of them.
type tenant struct {
	o       *operator
	s       *random.Stream
	caller  auth.Caller
	request call.Client // that the rule allows
	denied  call.Client // that it does not
	// deniedCaller makes the denied request.
	deniedCaller auth.Caller

	revoking  bool
	revokedAt time.Duration // when the revocation was acknowledged; 0: not yet
}

func (o *operator) addTenant(s *random.Stream) func() {
	w := o.r.World
	name := fmt.Sprintf("tenant-%d-%d", w.Loop.Now, s.IntN(1000))
	t := &tenant{o: o, s: s, caller: auth.Caller{Principal: name, Token: auth.HashOf(name)}, denied: &call.GetPolicy{}}
	rule := auth.Rule{Principal: name, Resource: w.Opts.Topics[0].Name}
	switch s.IntN(4) {
	case 0:
		rule.Permission, t.request = auth.Publish, &call.OpenProducerCall{Name: "p"}
	case 1:
		rule.Permission, t.request = auth.Consume, &call.Fetch{Topic: rule.Resource, MaxBytes: 1, Wait: time.Second}
	default: // an isolated node can serve this request
		rule.Permission, rule.Resource, t.request = auth.Monitor, "", &call.CheckAccess{Permission: auth.Monitor}
	}
	if w.Opts.Load.Group > 0 && s.IntN(2) == 0 {
		rule.Permission, rule.Resource = auth.Consume, auth.GroupPrefix+"tenant*"
		t.request, t.denied = firstJoin(name), firstJoin("other")
	}
	t.deniedCaller = t.caller
	if s.IntN(2) == 0 {
		random.Pick(s, t.grantToGroup, t.grantAsKafkaACL)(&rule)
	}
	revocation := random.Pick(s, auth.Change{Op: auth.RevokeToken, TokenID: t.caller.Token.ID()},
		auth.Change{Op: auth.RevokePermission, Rule: rule})
	t.change(auth.Change{Op: auth.CreateToken, Token: auth.Token{Hash: t.caller.Token, Principal: name}}, func() {
		t.change(auth.Change{Op: auth.GrantPermission, Rule: rule}, func() {
			t.use()
			for range 20 {
				w.Loop.After(s.Between(0, 6*time.Second), t.use)
			}
			w.Loop.After(s.Between(0, 4*time.Second), func() {
				t.revoking = true
				t.change(revocation, func() { t.revokedAt = w.Loop.Now })
			})
		})
	})
	return nil
}

// grantToGroup gives the rule to one of the tenant's groups. The same request is denied with a token that lacks it.
func (t *tenant) grantToGroup(rule *auth.Rule) {
	name := t.caller.Principal
	rule.Principal = auth.OIDCGroupPrefix + name
	t.caller.Groups = auth.GroupsOf("a", name, "z")
	t.deniedCaller.Groups = auth.GroupsOf("a", name[:len(name)-1]+"_", name+"_")
	t.denied = t.request
}

// grantAsKafkaACL replaces the rule by an ACL. The same request is denied for another listener or operation.
func (t *tenant) grantAsKafkaACL(rule *auth.Rule) {
	var other auth.KafkaNeeds
	switch {
	case rule.Permission == auth.Monitor:
		rule.Permission, rule.Resource = auth.KafkaAlter, auth.KafkaCluster // it implies KafkaDescribe
		t.caller.Kafka.Cluster, other.Topic = auth.KafkaDescribe, auth.KafkaDescribe
	case rule.Permission == auth.Publish:
		rule.Permission = auth.KafkaWrite
		t.caller.Kafka.Topic, other.Topic = auth.KafkaWrite, auth.KafkaDescribe
	case strings.HasPrefix(rule.Resource, auth.GroupPrefix):
		rule.Permission = auth.KafkaRead
		t.caller.Kafka.Group, other.Topic = auth.KafkaRead, auth.KafkaRead
	default:
		rule.Permission = auth.KafkaRead
		t.caller.Kafka.Topic, other.Topic = auth.KafkaRead, auth.KafkaDescribe
	}
	rule.Permission = random.Pick(t.s, rule.Permission, auth.KafkaAll)
	t.deniedCaller.Kafka = random.Pick(t.s, auth.KafkaNeeds{}, other)
	t.denied = t.request
}

// firstJoin asks for a member ID, which creates no group.
func firstJoin(group string) call.Client {
	return &call.JoinGroup{GroupMemberRef: call.GroupMemberRef{GroupRef: call.GroupRef{Group: group}},
		SessionTimeout: time.Second, RebalanceTimeout: time.Second, ProtocolType: "consumer",
		Protocols: []call.NamedBytes{{Name: eager}}}
}

// send makes a call at a random node, outside the history.
func (t *tenant) send(c call.Client, done func(model.NodeID, *model.Error)) {
	if w := t.o.r.World; !t.o.stopped {
		n := w.Nodes[t.s.IntN(len(w.Nodes))]
		w.Call(n, "operator", c, accessTimeout, func(_ call.ClientResult, err *model.Error) { done(n.ID, err) })
	}
}

func (t *tenant) change(c auth.Change, acknowledged func()) {
	t.send(&call.Admin{Request: &call.ChangePolicy{Change: c}}, func(_ model.NodeID, err *model.Error) {
		if err == nil {
			acknowledged()
		}
	})
}

func (t *tenant) use() {
	w, caller, request := t.o.r.World, t.caller, t.request
	lacksRule := t.s.IntN(8) == 0
	if lacksRule {
		caller, request = t.deniedCaller, t.denied
	}
	sent, guarded := w.Loop.Now, &call.Authenticated{Caller: caller, Call: request, MaxLag: policyLag}
	t.send(guarded, func(n model.NodeID, err *model.Error) {
		denied := err != nil && (err.Code == model.PermissionDenied || err.Code == model.Unauthenticated)
		revoked := t.revokedAt != 0 && sent > t.revokedAt
		switch {
		case lacksRule:
			if err == nil {
				w.Violate(deniedByDefault, "%s let %s make a %T", n, t.caller.Principal, request)
			}
		case denied && !t.revoking:
			w.Violate(grantsApply, "%s refused %s: %v", n, t.caller.Principal, err)
		case err == nil && revoked && sent-t.revokedAt > policyLag+policyLag/50: // allows for clock drift
			w.Violate(revocationsApply, "%s served %s %v after the revocation", n, t.caller.Principal, sent-t.revokedAt)
		case err == nil:
			w.Probe(world.ProbeAccessAllowed)
		case denied:
			w.Probe(world.ProbeAccessRevoked)
		}
	})
}
