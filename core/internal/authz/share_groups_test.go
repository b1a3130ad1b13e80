package authz

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// configuredCatalog has one group's configuration, and no subscription.
type configuredCatalog struct {
	catalog
	config model.GroupConfig
}

func (c configuredCatalog) GroupConfig(string) model.GroupConfig          { return c.config }
func (configuredCatalog) ShareSubscriptions(string) []*model.Subscription { return nil }
func (configuredCatalog) Subscription(string) (*model.Subscription, bool) { return nil, false }

func TestWhoeverChoosesADeadLetterTopicMustReadTheMessages(t *testing.T) {
	policy := auth.Policy{Rules: []auth.Rule{
		{Principal: "oidc-group:ops", Permission: auth.Consume, Resource: "jobs"},
		{Principal: "reader", Permission: auth.Consume, Resource: "jobs"},
		{Principal: "root", Permission: auth.Admin},
		{Principal: "worker", Permission: auth.Publish, Resource: "*"},
		{Principal: "worker", Permission: auth.Consume, Resource: "group:g"},
		{Principal: "worker", Permission: auth.Consume, Resource: "jobs"},
	}}
	configure := &call.Admin{Request: &call.ConfigureGroup{SetsDeadLetterTopic: true,
		Config: model.GroupConfig{Name: "g", Share: model.ShareSettings{DeadLetterTopic: "dead"}}}}
	bind := &call.BindShareGroup{GroupRef: call.GroupRef{Group: "g"}, Topic: "jobs", Create: true}
	for grantor, want := range map[auth.Caller]bool{
		{Principal: "reader"}:                                  true,
		{Principal: "root"}:                                    true,
		{Principal: "stranger"}:                                false,
		{Principal: "oidc:member", Groups: "oidc-group:ops"}:   true,
		{Principal: "oidc:other", Groups: "oidc-group:others"}: false,
	} {
		stored := OwnGroupConfig(policy, grantor, configure).(*call.Admin).Request.(*call.ConfigureGroup).Config
		c := configuredCatalog{catalog: catalog{policy: policy}, config: stored}
		if err := Check(c, auth.Caller{Principal: "worker"}, bind, 0); (err == nil) != want {
			t.Errorf("with a dead-letter topic from %+v: %v", grantor, err)
		}
	}
}
