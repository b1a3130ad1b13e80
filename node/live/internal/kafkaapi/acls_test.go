package kafkaapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The operations that Kafka clients are told of must be those that the gateway enforces.
func TestOperationsAgreeWithTheRules(t *testing.T) {
	resources := []string{"", "*", "a", "a*", "ab", "a/s", "a/*", "g*", "group:a", "group:a*", "group:*"}
	rule := rapid.Custom(func(t *rapid.T) auth.Rule {
		return auth.Rule{Principal: "p", Resource: rapid.SampledFrom(resources).Draw(t, "resource"),
			Permission: auth.Permission(rapid.IntRange(int(auth.Publish), int(auth.Admin)).Draw(t, "permission"))}
	}).Filter(func(r auth.Rule) bool { return r.Validate() == nil })
	rapid.Check(t, func(t *rapid.T) {
		rules := auth.Rules(rapid.SliceOfN(rule, 0, 3).Draw(t, "rules"))
		authorized := authorizerOf(rules)
		expect := func(kind kmsg.ACLResourceType, name string, op operations, want bool) {
			if got := operations(authorized(kind, name))&op != 0; got != want {
				t.Fatalf("operation %b on %v %s: got %v", op, kind, name, got)
			}
		}
		for _, name := range []string{"a", "ab", "b", "g"} {
			expect(kmsg.ACLResourceTypeTopic, name, opWrite, rules.Allow(auth.Publish, name))
			expect(kmsg.ACLResourceTypeTopic, name, opRead, rules.Allow(auth.Consume, name))
			expect(kmsg.ACLResourceTypeTopic, name, opDelete, rules.Allow(auth.Manage, name))
			expect(kmsg.ACLResourceTypeTopic, name, opDescribe, rules.ShowTopic(name))
			expect(kmsg.ACLResourceTypeGroup, name, opRead, rules.AllowGroup(auth.Consume, name))
			expect(kmsg.ACLResourceTypeGroup, name, opDelete, rules.AllowGroup(auth.Manage, name))
			expect(kmsg.ACLResourceTypeGroup, name, opDescribe, rules.ShowGroup(name))
		}
		expect(kmsg.ACLResourceTypeCluster, clusterResource, opDescribe, rules.Allow(auth.Monitor, ""))
	})
}

func TestACLFilters(t *testing.T) {
	rules := []auth.Rule{{Principal: "a", Permission: auth.Publish, Resource: "orders"},
		{Principal: "a", Permission: auth.Consume, Resource: "orders"},
		{Principal: "b", Permission: auth.Consume, Resource: "ord*"},
		{Principal: "b", Permission: auth.Consume, Resource: "group:g"}}
	type filter = kmsg.DescribeACLsRequest
	const orders, prefixed = "TOPIC orders LITERAL a:WRITE a:DESCRIBE a:DESCRIBE_CONFIGS a:READ",
		"TOPIC ord PREFIXED b:READ b:DESCRIBE b:DESCRIBE_CONFIGS"
	const group = "GROUP g LITERAL b:READ b:DESCRIBE"
	for name, c := range map[string]struct {
		narrow func(*filter)
		want   []string
	}{
		"all":       {func(*filter) {}, []string{prefixed, orders, group}},
		"name":      {func(f *filter) { f.ResourceName = new("orders") }, []string{orders}},
		"type":      {func(f *filter) { f.ResourceType = kmsg.ACLResourceTypeGroup }, []string{group}},
		"principal": {func(f *filter) { f.Principal = new("User:a") }, []string{orders}},
		"prefixed":  {func(f *filter) { f.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed }, []string{prefixed}},
		"operation": {func(f *filter) { f.Operation = kmsg.ACLOperationWrite }, []string{"TOPIC orders LITERAL a:WRITE"}},
		"denials":   {func(f *filter) { f.PermissionType = kmsg.ACLPermissionTypeDeny }, nil},
		"host":      {func(f *filter) { f.Host = new("10.0.0.1") }, nil},
		"match": {func(f *filter) {
			f.ResourceName, f.ResourcePatternType = new("orders"), kmsg.ACLResourcePatternTypeMatch
		}, []string{prefixed, orders}},
	} {
		f := kafkatest.AllACLs()
		c.narrow(f)
		var got []string
		for _, r := range listACLs(f, rules) {
			line := fmt.Sprint(r.ResourceType, " ", r.ResourceName, " ", r.ResourcePatternType)
			for _, acl := range r.ACLs {
				line += fmt.Sprintf(" %s:%v", strings.TrimPrefix(acl.Principal, "User:"), acl.Operation)
			}
			got = append(got, line)
		}
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", c.want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, c.want)
		}
	}
}
