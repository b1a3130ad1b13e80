package kafkaapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
)

// operations is a set of kmsg.ACLOperation, as the bit field that responses carry.
type operations int32

const (
	opRead            operations = 1 << kmsg.ACLOperationRead
	opWrite           operations = 1 << kmsg.ACLOperationWrite
	opCreate          operations = 1 << kmsg.ACLOperationCreate
	opDelete          operations = 1 << kmsg.ACLOperationDelete
	opAlter           operations = 1 << kmsg.ACLOperationAlter
	opDescribe        operations = 1 << kmsg.ACLOperationDescribe
	opClusterAction   operations = 1 << kmsg.ACLOperationClusterAction
	opDescribeConfigs operations = 1 << kmsg.ACLOperationDescribeConfigs
	opAlterConfigs    operations = 1 << kmsg.ACLOperationAlterConfigs
	opIdempotentWrite operations = 1 << kmsg.ACLOperationIdempotentWrite
	opAll             operations = 1 << kmsg.ACLOperationAll

	opsInspect = opDescribe | opDescribeConfigs
	opsManage  = opCreate | opDelete | opAlter | opAlterConfigs
)

const (
	clusterResource = "kafka-cluster"
	wildcard        = "*"
	userPrefix      = "User:"
)

// What opAll stands for, and what a permission on a topic or group allows.
var (
	allOperations = map[kmsg.ACLResourceType]operations{
		kmsg.ACLResourceTypeTopic:   opRead | opWrite | opsManage | opsInspect,
		kmsg.ACLResourceTypeGroup:   opRead | opDelete | opAlterConfigs | opsInspect,
		kmsg.ACLResourceTypeCluster: opCreate | opAlter | opAlterConfigs | opClusterAction | opIdempotentWrite | opsInspect,
	}
	topicOperations = map[auth.Permission]operations{auth.Publish: opWrite | opsInspect,
		auth.Consume: opRead | opsInspect, auth.Manage: opsManage | opsInspect, auth.Monitor: opsInspect, auth.Admin: opAll}
	groupOperations = map[auth.Permission]operations{auth.Consume: opRead | opDescribe,
		auth.Manage: opDelete | opDescribe, auth.Monitor: opDescribe, auth.Admin: opAll}
)

// pattern is the resource part of a Kafka ACL.
type pattern struct {
	kind   kmsg.ACLResourceType
	name   string
	prefix bool
}

func patternOf(kind kmsg.ACLResourceType, resource string) pattern {
	name, prefix := strings.CutSuffix(resource, wildcard)
	if name == "" {
		return pattern{kind: kind, name: wildcard}
	}
	return pattern{kind, name, prefix}
}

func (p pattern) covers(name string) bool {
	if p.prefix {
		return strings.HasPrefix(name, p.name)
	}
	return p.name == name || p.name == wildcard
}

func (p pattern) patternType() kmsg.ACLResourcePatternType {
	if p.prefix {
		return kmsg.ACLResourcePatternTypePrefixed
	}
	return kmsg.ACLResourcePatternTypeLiteral
}

// grant is a part of a rule in Kafka's terms.
type grant struct {
	pattern
	principal string
	allowed   operations
	rule      auth.Rule
}

// grantsOf returns what rules allow a Kafka client to do.
func grantsOf(rules []auth.Rule) (grants []grant) {
	for _, rule := range rules {
		if rule.Permission.IsKafka() {
			grants = append(grants, grantOfACL(rule))
			continue
		}
		add := func(kind kmsg.ACLResourceType, resource string, allowed operations) {
			grants = append(grants, grant{patternOf(kind, resource), userPrefix + rule.Principal, allowed, rule})
		}
		group, isGroup := strings.CutPrefix(rule.Resource, auth.GroupPrefix)
		topic, _, isSubscription := strings.Cut(rule.Resource, "/")
		switch {
		case isGroup:
			add(kmsg.ACLResourceTypeGroup, group, groupOperations[rule.Permission])
		case isSubscription: // Kafka clients cannot use it, but they see its topic
			add(kmsg.ACLResourceTypeTopic, topic, opsInspect)
		default:
			add(kmsg.ACLResourceTypeTopic, topic, topicOperations[rule.Permission])
		}
		if rule.Resource == "" || rule.Resource == wildcard {
			add(kmsg.ACLResourceTypeGroup, wildcard, groupOperations[rule.Permission])
		}
		if rule.Resource == "" {
			add(kmsg.ACLResourceTypeCluster, clusterResource, topicOperations[rule.Permission])
		}
	}
	return grants
}

// authorizer returns a function that gives the caller's operations on a resource.
func (r *request) authorizer() func(kind kmsg.ACLResourceType, name string) int32 {
	return authorizerOf(r.server.node.Guard.StoredRules(r.ctx))
}

func authorizerOf(rules []auth.Rule) func(kind kmsg.ACLResourceType, name string) int32 {
	grants := grantsOf(rules)
	return func(kind kmsg.ACLResourceType, name string) int32 {
		var allowed operations
		for _, g := range grants {
			if g.kind == kind && g.covers(name) {
				allowed |= g.allowed | impliedBy(g.rule.Permission)
			}
		}
		if allowed&opAll != 0 {
			allowed = allOperations[kind]
		}
		return int32(allowed & allOperations[kind])
	}
}

// impliedBy returns the operations that a stored ACL allows besides its own.
func impliedBy(p auth.Permission) (implied operations) {
	if p.Permits(auth.KafkaDescribe) {
		implied |= opDescribe
	}
	if p.Permits(auth.KafkaDescribeConfigs) {
		implied |= opDescribeConfigs
	}
	return implied
}

var (
	errSecurityDisabled = kafka.Errorf(kafka.SecurityDisabled, "authentication is off")
	errUnknownElement   = kafka.Errorf(kafka.InvalidRequest, "the filter has an unknown element")
)

func hasUnknownElement(f *kmsg.DescribeACLsRequest) bool {
	return f.ResourceType == 0 || f.ResourcePatternType == 0 || f.Operation == 0 || f.PermissionType == 0
}

func (r *request) describeACLs(req *kmsg.DescribeACLsRequest, resp *kmsg.DescribeACLsResponse) {
	if !r.server.node.Guard.Enabled() {
		resp.ErrorCode, resp.ErrorMessage = r.fail(errSecurityDisabled)
		return
	}
	policy, err := submit[*auth.Policy](r.ctx, r, &call.GetPolicy{}, 0)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = r.fail(clusterError(err))
		return
	}
	if hasUnknownElement(req) {
		resp.ErrorCode, resp.ErrorMessage = r.fail(errUnknownElement)
		return
	}
	resp.Resources = listACLs(req, policy.Rules)
}

func listACLs(filter *kmsg.DescribeACLsRequest, rules []auth.Rule) (resources []kmsg.DescribeACLsResponseResource) {
	grants := slices.DeleteFunc(grantsOf(rules), func(g grant) bool { return !g.matches(filter) })
	slices.SortStableFunc(grants, func(a, b grant) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name),
			cmp.Compare(a.patternType(), b.patternType()), cmp.Compare(a.principal, b.principal))
	})
	var listed operations // for the previous grant's pattern and principal
	for i, g := range grants {
		newPattern := i == 0 || g.pattern != grants[i-1].pattern
		if newPattern {
			resources = append(resources, kmsg.DescribeACLsResponseResource{ResourceType: g.kind, ResourceName: g.name,
				ResourcePatternType: g.patternType()})
		}
		if newPattern || g.principal != grants[i-1].principal {
			listed = 0
		}
		resource := &resources[len(resources)-1]
		for op := kmsg.ACLOperationAll; op <= kmsg.ACLOperationIdempotentWrite; op++ {
			isNew := g.allowed&^listed&(1<<op) != 0
			isWanted := filter.Operation == kmsg.ACLOperationAny || filter.Operation == op
			if isNew && isWanted {
				resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: g.principal,
					Host: wildcard, Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow})
			}
		}
		listed |= g.allowed
	}
	return slices.DeleteFunc(resources, func(r kmsg.DescribeACLsResponseResource) bool { return len(r.ACLs) == 0 })
}

// matches applies a filter, except for its operation.
func (g grant) matches(f *kmsg.DescribeACLsRequest) bool {
	equals := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	hasName := equals(f.ResourceName, g.name)
	switch f.ResourcePatternType {
	case kmsg.ACLResourcePatternTypeAny:
	case kmsg.ACLResourcePatternTypeMatch:
		hasName = f.ResourceName == nil || g.covers(*f.ResourceName)
	default:
		hasName = hasName && f.ResourcePatternType == g.patternType()
	}
	hasKind := f.ResourceType == kmsg.ACLResourceTypeAny || f.ResourceType == g.kind
	allows := f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == kmsg.ACLPermissionTypeAllow
	return hasKind && hasName && allows && equals(f.Principal, g.principal) && equals(f.Host, wildcard)
}

// clusterError converts the failure of a call that needs a permission on the whole cluster. err may be nil.
func clusterError(err *model.Error) *kafka.Error {
	if err != nil && err.Code == model.PermissionDenied {
		return &kafka.Error{Code: kafka.ClusterAuthorizationFailed, Message: err.Message}
	}
	return adminError(err)
}
