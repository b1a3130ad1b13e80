package capacity

// Limit is something that fills up.
type Limit int

// Limits of the catalog, of coordinators, of partitions, and of a node.
const (
	Nodes Limit = iota
	Topics
	Partitions
	Subscriptions
	PushSubscriptions
	ShareSubscriptions
	LabelBytes
	GroupConfigBytes
	Tokens
	Rules
	PrincipalRules
	Quotas

	SubscriptionMembers
	SubscriptionSnapshots
	AckedRanges
	CoordinatorBytes
	GroupMembers
	BackupBytes

	PartitionProducers
	ScheduledMessages
	ScheduledBytes
	PartitionMessageIDs

	ClientConnections
	ConnectionQuota
	LongPolls
	Streams
	DiskBytes
	DiskInodes
	Memory
	NodeMessageIDs

	limitCount
)

var names = [limitCount]string{
	Nodes:                 "nodes",
	Topics:                "topics",
	Partitions:            "partitions",
	Subscriptions:         "subscriptions",
	PushSubscriptions:     "push_subscriptions",
	ShareSubscriptions:    "share_subscriptions",
	LabelBytes:            "label_bytes",
	GroupConfigBytes:      "group_config_bytes",
	Tokens:                "tokens",
	Rules:                 "rules",
	PrincipalRules:        "principal_rules",
	Quotas:                "quotas",
	SubscriptionMembers:   "subscription_members",
	SubscriptionSnapshots: "subscription_snapshots",
	AckedRanges:           "acked_ranges",
	CoordinatorBytes:      "coordinator_bytes",
	GroupMembers:          "group_members",
	BackupBytes:           "backup_bytes",
	PartitionProducers:    "partition_producers",
	ScheduledMessages:     "scheduled_messages",
	ScheduledBytes:        "scheduled_bytes",
	PartitionMessageIDs:   "partition_message_ids",
	ClientConnections:     "client_connections",
	ConnectionQuota:       "connection_quota",
	LongPolls:             "long_polls",
	Streams:               "streams",
	DiskBytes:             "disk_bytes",
	DiskInodes:            "disk_inodes",
	Memory:                "memory",
	NodeMessageIDs:        "node_message_ids",
}

// String returns the value of the metric's label.
func (l Limit) String() string { return names[l] }

// namedFrom is the share of a limit from which its fullest resource is named. Below that, the name changes often, and
// each change would start a time series.
const namedFrom = 0.5

// Use is the used share of a limit.
type Use struct {
	Ratio float64
	// Resource is the topic, subscription, group or principal that has the Ratio, if the limit applies to each.
	Resource string
}

// Usage has the highest Use of each Limit. The zero value is empty.
type Usage [limitCount]Use

// Note records that a resource has used so much of a limit. It ignores a limit whose size is not positive.
func (u *Usage) Note(l Limit, resource string, used, size int64) {
	if size <= 0 {
		return
	}
	ratio := float64(used) / float64(size)
	if ratio < namedFrom {
		resource = ""
	}
	// Ties go to the first name, so that the order of the calls does not matter.
	if old := u[l]; ratio > old.Ratio || (ratio == old.Ratio && resource < old.Resource) {
		u[l] = Use{Ratio: ratio, Resource: resource}
	}
}

// All yields every limit, also the unused ones.
func (u *Usage) All(yield func(Limit, Use) bool) {
	for l, use := range u {
		if !yield(Limit(l), use) {
			return
		}
	}
}
