package authz

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

type catalog struct {
	call.Catalog
	policy auth.Policy
}

func (c catalog) Policy() auth.Policy { return c.policy }

func TestUnlistedCallsNeedAdmin(t *testing.T) {
	var c catalog
	for p := auth.Publish; p < auth.Admin; p++ {
		c.policy.Rules = append(c.policy.Rules, auth.Rule{Principal: "p", Permission: p, Resource: "*"})
	}
	type newCall struct{ call.Client }
	for _, request := range []call.Client{newCall{&call.ListTopics{}}, &call.Admin{Request: &call.JoinNode{}},
		&call.Admin{Request: &call.ListGroups{}}, &call.Admin{}, &call.Authenticated{}} {
		if err := Check(c, auth.Caller{Principal: "p"}, request, 0); err == nil || err.Code != model.PermissionDenied {
			t.Errorf("%T: %v", request, err)
		}
	}
}

func TestEveryCallHasAPermissionCheck(t *testing.T) {
	for _, c := range call.All() {
		request, isClient := c.(call.Client)
		if !isClient {
			request = &call.Admin{Request: c.(call.Request)}
		}
		if err := (checker{principal: "p"}).call(request); err != nil && err.Code != model.PermissionDenied {
			t.Errorf("%T: %v", c, err)
		}
	}
}

func TestMeterKeepsTheRate(t *testing.T) {
	const rate, seconds = 1000, 100
	for _, size := range []int{100, 3 * rate} {
		for _, followHint := range []bool{false, true} {
			var m Meter
			publish := &call.Publish{Messages: []batch.Message{{Payload: make([]byte, size-batch.Overhead)}}}
			total, waited := 0, false
			for now := model.Mono(0); now < model.Mono(seconds*time.Second); {
				switch _, err := m.Admit("p", auth.Quota{PublishBytesPerSecond: rate}, publish, now); {
				case err == nil:
					total, waited = total+size, false
				case waited:
					t.Fatal("throttled again after the retry hint")
				case followHint:
					now, waited = now.Add(err.RetryAfter), true
				default:
					now = now.Add(900 * time.Microsecond) // less than the time of one byte
				}
			}
			if total < rate*seconds || total > rate*(seconds+1)+size {
				t.Errorf("size %d, hint %t: %d bytes passed", size, followHint, total)
			}
		}
	}
}

func TestMeterRefundsOnlyWhatWasNotAppended(t *testing.T) {
	publish, quota := &call.Publish{Messages: make([]batch.Message, 1)}, auth.Quota{PublishBytesPerSecond: 1}
	for reason, refunded := range map[model.Reason]bool{model.ReasonNotLeader: true, model.ReasonUnknownOutcome: false} {
		var m Meter
		charge, _ := m.Admit("p", quota, publish, 0)
		charge.Settle(nil, &model.Error{Reason: reason}, 0)
		if _, err := m.Admit("p", quota, publish, 0); (err == nil) != refunded {
			t.Errorf("after %s: %v", reason, err)
		}
	}
}

// BenchmarkCheck authorizes a publish under a policy with 10,000 tokens and rules.
func BenchmarkCheck(b *testing.B) {
	var p auth.Policy
	for i := range 10_000 {
		name := fmt.Sprintf("%016x", i)
		p.Tokens = append(p.Tokens, auth.Token{Hash: auth.Hash(name), Principal: name})
		p.Rules = append(p.Rules, auth.Rule{Principal: name, Permission: auth.Publish, Resource: "orders*"})
	}
	caller, _ := p.Lookup(p.Tokens[1234].Hash)
	c, publish := &catalog{policy: p}, &call.Publish{Topic: "orders"}
	for b.Loop() {
		if err := Check(c, caller, publish, 0); err != nil {
			b.Fatal(err)
		}
	}
}

func TestLoweringAQuotaDoesNotExtendTheWait(t *testing.T) {
	var m Meter
	publish := &call.Publish{Messages: []batch.Message{{Payload: make([]byte, 2_000_000)}}}
	_, _ = m.Admit("p", auth.Quota{PublishBytesPerSecond: 1_000_000}, publish, 0)
	_, err := m.Admit("p", auth.Quota{PublishBytesPerSecond: 1000}, publish, 0)
	if err == nil || err.RetryAfter.Round(time.Second) != time.Second {
		t.Errorf("got %#v, want a wait of one second", err)
	}
}

func TestMeterForgetsOnlyIdlePrincipals(t *testing.T) {
	var m Meter
	quota := auth.Quota{PublishBytesPerSecond: 1}
	large := &call.Publish{Messages: []batch.Message{{Payload: make([]byte, 1_000_000)}}}
	_, _ = m.Admit("busy", quota, large, 0)
	var now model.Mono
	for i := range 1000 {
		now = now.Add(time.Minute)
		_, _ = m.Admit(fmt.Sprint("member", i), quota, &call.Publish{}, now)
	}
	if _, err := m.Admit("busy", quota, large, now); err == nil || len(m.buckets) > 30 {
		t.Errorf("%d buckets remain, and the principal over its quota got %v", len(m.buckets), err)
	}
}

func TestAnACLOnTheClusterChangesOnlyACLs(t *testing.T) {
	c := catalog{policy: auth.Policy{Rules: []auth.Rule{
		{Principal: "p", Permission: auth.KafkaAll, Resource: auth.KafkaCluster}}}}
	caller := auth.Caller{Principal: "p", Kafka: auth.KafkaNeeds{Cluster: auth.KafkaAlter}}
	acl := auth.Rule{Principal: "p", Permission: auth.KafkaRead, Resource: "t"}
	native := auth.Rule{Principal: "p", Permission: auth.Consume, Resource: "t"}
	for change, want := range map[auth.Change]bool{
		{Op: auth.GrantPermission, Rule: acl}: true, {Op: auth.GrantPermission, Rule: native}: false,
		{Op: auth.RevokePermission, Rule: acl}: true, {Op: auth.RevokePermission, Rule: native}: false,
		{Op: auth.CreateToken, Rule: acl}: false,
	} {
		err := Check(c, caller, &call.Admin{Request: &call.ChangePolicy{Change: change}}, 0)
		if (err == nil) != want {
			t.Errorf("%+v: %v", change, err)
		}
	}
}
