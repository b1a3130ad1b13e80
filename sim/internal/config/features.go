package config

import "slices"

// AllFeatures returns the names that Features can return, in its order.
func AllFeatures() (names []string) {
	for _, f := range new(Options).featureTable() {
		names = append(names, f.name)
	}
	return names
}

// Features names the product features that a run's workload and operator use.
func (o *Options) Features() (names []string) {
	for _, f := range o.featureTable() {
		if f.used {
			names = append(names, f.name)
		}
	}
	return names
}

type feature struct {
	name string
	used bool
}

func (o *Options) featureTable() []feature {
	load, op := &o.Load, &o.Operator
	work := func(has func(WorkOptions) bool) bool { return slices.ContainsFunc(o.Work, has) }
	topic := func(has func(TopicOptions) bool) bool { return slices.ContainsFunc(o.Topics, has) }
	return []feature{
		{"replication", topic(func(t TopicOptions) bool { return t.Replicas > 1 })},
		{"idempotence", load.Producers > 0},
		{"producer-fencing", load.Rivals > 0},
		{"compression", load.Compressed > 0},
		{"fetch", load.Readers > 0},
		{"tail", load.Tail > 0},
		{"ordered-mode", load.Subscriptions > 0 || work(func(w WorkOptions) bool { return !w.Shared })},
		{"shared-mode", work(func(w WorkOptions) bool { return w.Shared })},
		{"key-order", work(func(w WorkOptions) bool { return w.KeyOrdered })},
		{"dead-letters", work(func(w WorkOptions) bool { return w.Attempts > 0 })},
		{"filters", load.Filtered > 0},
		{"seek", load.Seekers > 0 || work(func(w WorkOptions) bool { return w.Seekers > 0 })},
		{"snapshots", load.Keepers > 0},
		{"expiry", load.Visitors > 0},
		{"push", load.Push > 0},
		{"pubsub", load.PubSub > 0},
		{"scheduling", load.Schedulers > 0},
		{"message-ids", load.IDs > 0},
		{"compaction", load.Compact > 0},
		{"redrive", load.Redrive > 0},
		{"lookups", load.Lookups > 0},
		{"kafka", load.Kafka > 0},
		{"consumer-groups", load.Group > 0},
		{"share-groups", load.Share > 0},
		{"retention", op.Retention > 0 ||
			topic(func(t TopicOptions) bool { return t.RetentionTime > 0 || t.RetentionBytes > 0 })},
		{"topic-changes", op.Topic > 0 || op.Partitions > 0 || op.Names > 0},
		{"access-control", op.Access > 0 || load.Secured > 0},
		{"quotas", load.Secured == SecuredWithQuotas},
		{"tiered-storage", o.Objects.Latency > 0},
		{"restore", o.Objects.Latency > 0 && o.Objects.Disaster > 0},
		{"moves", op.Move > 0 || op.Transfer > 0},
		{"membership", op.Drain > 0 || op.Join > 0 || op.Rebuild > 0 || op.Replace > 0},
		{"repair", op.Placement.RepairAfter > 0},
		{"racks", op.Placement.Racks > 0},
		{"upgrade", op.Upgrade.From != 0},
		{"finite-disks", o.Harm.Capacity > 0},
		{"unsupported-clocks", !o.SupportsClocks()},
	}
}
