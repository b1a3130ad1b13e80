package auth

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

// A Kafka ACL is a Rule whose permission is one of Kafka's operations. It counts only in a request to the Kafka
// listener that needs this operation, which the listener states in Caller.Kafka. RulesOf drops the other ACLs, and
// each that remains passes the gateway's checks for the permission that includes its operation.

// Kafka's operations. The numbers are Kafka's plus KafkaOffset.
const (
	KafkaAll Permission = KafkaOffset + 2 + iota
	KafkaRead
	KafkaWrite
	KafkaCreate
	KafkaDelete
	KafkaAlter
	KafkaDescribe
	KafkaClusterAction
	KafkaDescribeConfigs
	KafkaAlterConfigs
	KafkaIdempotentWrite
)

// KafkaOffset is the difference between a Permission and the code of its operation in Kafka's protocol.
const KafkaOffset = 100

// Everyone is the principal of a Kafka ACL for all authenticated callers.
const Everyone = "*"

// Resources that only Kafka ACLs have.
const (
	ClusterPrefix         = "cluster:"
	KafkaCluster          = ClusterPrefix + "kafka-cluster"
	TransactionalIDPrefix = "transactional-id:"
)

// IsKafka reports whether the permission is one of Kafka's operations.
func (p Permission) IsKafka() bool { return KafkaAll <= p && p <= KafkaIdempotentWrite }

func (p Permission) kafkaName() string {
	return "kafka-" + [...]string{"all", "read", "write", "create", "delete", "alter", "describe", "cluster-action",
		"describe-configs", "alter-configs", "idempotent-write"}[p-KafkaAll]
}

// Permits reports whether an ACL with this operation allows another, as in Kafka.
func (p Permission) Permits(operation Permission) bool {
	switch {
	case !operation.IsKafka():
		return false
	case p == KafkaAll, p == operation:
		return true
	case operation == KafkaDescribe:
		return p == KafkaRead || p == KafkaWrite || p == KafkaDelete || p == KafkaAlter
	}
	return operation == KafkaDescribeConfigs && p == KafkaAlterConfigs
}

// gives reports whether a rule from RulesOf with this permission passes a check for another.
func (p Permission) gives(needed Permission) bool {
	switch p {
	case KafkaWrite, KafkaIdempotentWrite:
		return needed == Publish
	case KafkaRead:
		return needed == Consume
	case KafkaCreate, KafkaDelete, KafkaAlter, KafkaAlterConfigs:
		return needed == Manage
	default:
		return p == needed
	}
}

// KafkaNeeds is the operation that a Kafka request needs on each type of resource, or 0.
type KafkaNeeds struct{ Topic, Group, Cluster Permission }

// narrow returns the native rules, and the ACLs that permit a needed operation with just that operation.
func (n KafkaNeeds) narrow(rules Rules) Rules {
	first := slices.IndexFunc(rules, func(r Rule) bool { return r.Permission.IsKafka() })
	if first < 0 {
		return rules
	}
	narrowed := rules[:first:first]
	for _, r := range rules[first:] {
		if !r.Permission.IsKafka() {
			narrowed = append(narrowed, r)
		} else if needed := n.on(r.Resource); r.Permission.Permits(needed) {
			narrowed = appendOperation(narrowed, Rule{Principal: r.Principal, Permission: needed, Resource: r.Resource})
		}
	}
	return narrowed
}

func (n KafkaNeeds) on(resource string) Permission {
	switch {
	case strings.HasPrefix(resource, GroupPrefix):
		return n.Group
	case strings.HasPrefix(resource, ClusterPrefix):
		return n.Cluster
	case strings.HasPrefix(resource, TransactionalIDPrefix):
		return 0 // there are no transactions
	}
	return n.Topic
}

// appendOperation also adds what an operation on the cluster allows for topics and groups.
func appendOperation(rules Rules, r Rule) Rules {
	if !strings.HasPrefix(r.Resource, ClusterPrefix) {
		return append(rules, r)
	}
	r.Resource = KafkaCluster
	switch r.Permission {
	case KafkaCreate, KafkaDelete:
		return append(rules, r, Rule{Principal: r.Principal, Permission: r.Permission, Resource: "*"})
	case KafkaDescribe:
		return append(rules, r, Rule{Principal: r.Principal, Permission: Monitor})
	case KafkaClusterAction: // Kafka takes the caller for a broker, which may ask about any topic
		return append(rules, r, Rule{Principal: r.Principal, Permission: KafkaDescribe, Resource: "*"})
	default:
		return append(rules, r)
	}
}

// AllowCluster reports whether the rules permit one of Kafka's operations on the cluster.
func (rs Rules) AllowCluster(operation Permission) bool {
	return slices.ContainsFunc(rs, func(r Rule) bool {
		return r.Permission == Admin || (r.Resource == KafkaCluster && r.Permission.Permits(operation))
	})
}

// validateKafkaResource accepts any operation on any type of resource, as Kafka does.
func validateKafkaResource(resource string) *model.Error {
	pattern, isPrefix := strings.CutSuffix(resource, "*")
	if strings.Contains(pattern, "*") {
		return model.Invalid("resource", "may have * only at its end")
	}
	if strings.HasPrefix(pattern, ClusterPrefix) {
		if pattern != KafkaCluster {
			return model.Invalid("resource", "the only cluster is %s", KafkaCluster)
		}
		return nil
	}
	for _, prefix := range []string{GroupPrefix, TransactionalIDPrefix} {
		if name, ok := strings.CutPrefix(resource, prefix); ok {
			return model.ValidateGroupName("resource", name)
		}
	}
	if isPrefix && pattern == "" {
		return nil
	}
	return model.ValidateTopicName("resource", pattern)
}
