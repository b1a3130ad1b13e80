package kafkaapi

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

type creation = kmsg.CreateACLsRequestCreation

func TestAnACLIsRefusedOrReadsBackUnchanged(t *testing.T) {
	names := []string{"a", "a", "A.b", "*", "*", "a*", "", "a/s", "group:a", "kafka-cluster", "cluster:kafka-cluster"}
	var accepted int
	rapid.Check(t, func(t *rapid.T) {
		acl := kafkatest.CreateACL(rapid.SampledFrom([]string{"a", "*", "oidc-group:A b", "CN=a"}).Draw(t, "user"),
			kmsg.ACLOperation(rapid.Int8Range(0, 15).Draw(t, "operation")), "").Creations[0]
		acl.ResourceType = kmsg.ACLResourceType(rapid.Int8Range(1, 6).Draw(t, "type"))
		acl.ResourcePatternType = kmsg.ACLResourcePatternType(rapid.SampledFrom([]int8{3, 4, 2}).Draw(t, "pattern"))
		for _, acl.ResourceName = range names {
			rule, err := ruleOfACL(&acl)
			if err != nil {
				continue
			}
			accepted++
			listed := listACLs(kafkatest.AllACLs(), []auth.Rule{rule})
			if len(listed) != 1 || len(listed[0].ACLs) != 1 {
				t.Fatalf("%+v reads back as %+v", acl, listed)
			}
			resource, entry := listed[0], listed[0].ACLs[0]
			sameResource := resource.ResourceType == acl.ResourceType && resource.ResourceName == acl.ResourceName &&
				resource.ResourcePatternType == acl.ResourcePatternType
			if !sameResource || entry.Principal != acl.Principal || entry.Operation != acl.Operation {
				t.Fatalf("%+v reads back as %+v", acl, listed)
			}
		}
	})
	if accepted == 0 {
		t.Error("no ACL was accepted")
	}
}

func TestARefusedACLSaysWhy(t *testing.T) {
	for want, change := range map[string]func(*creation){
		"a DENY could not": func(c *creation) { c.PermissionType = kmsg.ACLPermissionTypeDeny },
		"their addresses":  func(c *creation) { c.Host = "10.0.0.1" },
		"User:oidc-group:": func(c *creation) { c.Principal = "Group:a" },
		"use PREFIXED":     func(c *creation) { c.ResourceName = "a*" },
	} {
		acl := kafkatest.CreateACL("a", kmsg.ACLOperationRead, "t").Creations[0]
		change(&acl)
		if _, err := ruleOfACL(&acl); err == nil || !strings.Contains(err.Message, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
