package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// catalogRecords are records that a node's catalog has returned, each with a copy made at that time.
type catalogRecords struct {
	nodes         []recordCopy[model.Node]
	topics        []recordCopy[model.Topic]
	groups        []recordCopy[model.Group]
	subscriptions []recordCopy[model.Subscription]
}

type recordCopy[T any] struct {
	original *T
	copied   T
}

// checkCatalogRecords checks that the records seen at the last audit were not changed in place, because their
// readers may still hold them. It compares the fields that commands update.
func (n *Node) checkCatalogRecords() {
	cat, r := n.Host.Shard().Catalog(), &n.catalogRecords
	if cat == nil {
		return
	}
	compareRecords(n, r.nodes, func(a, b *model.Node) bool { return *a == *b })
	compareRecords(n, r.topics, func(a, b *model.Topic) bool {
		return a.Name == b.Name && a.Settings == b.Settings && a.Cleanup == b.Cleanup && a.Detached == b.Detached &&
			a.SubscriptionRetention == b.SubscriptionRetention && slices.Equal(a.Partitions, b.Partitions)
	})
	compareRecords(n, r.groups, func(a, b *model.Group) bool {
		return a.Change == b.Change && a.Pinned == b.Pinned && slices.Equal(a.Replicas, b.Replicas)
	})
	compareRecords(n, r.subscriptions, func(a, b *model.Subscription) bool {
		return a.Settings == b.Settings && a.Changed == b.Changed && a.Retention == b.Retention &&
			a.DetachedTopic == b.DetachedTopic
	})

	r.nodes = copyRecords(r.nodes[:0], cat.Nodes())
	r.topics = copyRecords(r.topics[:0], cat.Topics())
	r.groups = copyRecords(r.groups[:0], cat.Groups())
	r.subscriptions = copyRecords(r.subscriptions[:0], cat.Subscriptions())
	for i := range r.groups {
		g := &r.groups[i].copied
		g.Replicas = slices.Clone(g.Replicas)
	}
}

func compareRecords[T any](n *Node, records []recordCopy[T], equal func(a, b *T) bool) {
	for i := range records {
		if r := &records[i]; !equal(r.original, &r.copied) {
			n.World.Violate("catalog records are immutable", "%s: %+v became %+v", n.ID, r.copied, *r.original)
		}
	}
}

func copyRecords[T any](copies []recordCopy[T], records []*T) []recordCopy[T] {
	for _, record := range records {
		copies = append(copies, recordCopy[T]{record, *record})
	}
	return copies
}
