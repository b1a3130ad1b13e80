package kafkaapi

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/kafka"
)

// resourcePrefixes has the types of resources that a rule can name, other than topics.
var resourcePrefixes = map[kmsg.ACLResourceType]string{
	kmsg.ACLResourceTypeGroup:           auth.GroupPrefix,
	kmsg.ACLResourceTypeCluster:         auth.ClusterPrefix,
	kmsg.ACLResourceTypeTransactionalId: auth.TransactionalIDPrefix,
}

// grantOfACL is the inverse of ruleOfACL.
func grantOfACL(rule auth.Rule) grant {
	kind, resource := kmsg.ACLResourceTypeTopic, rule.Resource
	for other, prefix := range resourcePrefixes {
		if name, ok := strings.CutPrefix(rule.Resource, prefix); ok {
			kind, resource = other, name
		}
	}
	return grant{pattern: patternOf(kind, resource), principal: userPrefix + rule.Principal,
		allowed: 1 << (rule.Permission - auth.KafkaOffset), rule: rule}
}

// ruleOfACL returns the rule that stores an ACL. It refuses an ACL that would not read back unchanged.
func ruleOfACL(acl *kmsg.CreateACLsRequestCreation) (auth.Rule, *kafka.Error) {
	refuse := func(format string, args ...any) (auth.Rule, *kafka.Error) {
		return auth.Rule{}, kafka.Errorf(kafka.InvalidRequest, format, args...)
	}
	principal, isUser := strings.CutPrefix(acl.Principal, userPrefix)
	prefix, hasPrefix := resourcePrefixes[acl.ResourceType]
	isTopic := acl.ResourceType == kmsg.ACLResourceTypeTopic
	isPrefixed := acl.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed
	isWildcard := acl.ResourceName == wildcard && !isPrefixed
	rule := auth.Rule{Principal: principal, Permission: auth.KafkaOffset + auth.Permission(acl.Operation),
		Resource: prefix + acl.ResourceName}
	if isPrefixed {
		rule.Resource += wildcard
	}

	switch {
	case acl.PermissionType != kmsg.ACLPermissionTypeAllow:
		return refuse("only ALLOW is supported: Tapedeck denies whatever no rule allows, and a DENY could not " +
			"restrict its other protocols; allow narrower resources instead")
	case acl.Host != wildcard:
		return refuse("the host must be *: Tapedeck identifies clients by their credentials, not by their addresses; " +
			"restrict those with a firewall")
	case !isUser:
		return refuse("the principal must be User:NAME, User:cert:NAME, User:oidc:SUBJECT, User:oidc-group:NAME or User:*")
	case !isTopic && !hasPrefix:
		return refuse("the resource must be a topic, a group, a transactional ID or the cluster")
	case !isPrefixed && acl.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral:
		return refuse("the pattern type must be LITERAL or PREFIXED")
	case !rule.Permission.IsKafka():
		return refuse("the operation %v is not supported", acl.Operation)
	case acl.ResourceName == "":
		return refuse("the resource's name is empty")
	case strings.Contains(acl.ResourceName, wildcard) && !isWildcard:
		return refuse("* can only be the whole name of a LITERAL pattern; for a prefix, use PREFIXED without *")
	case isTopic && strings.Contains(acl.ResourceName, ":"): // it would name another type of resource
		return refuse("a topic's name cannot contain a colon")
	}
	if err := rule.Validate(); err != nil {
		return refuse("%s", err.Error())
	}
	return rule, nil
}
