package meta

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file describes what metadata entries have changed, so that a node visits only the
// replicas and subscriptions that they concern.
//
// The metadata state machine records a Diff, and the shard takes it whenever the catalog's version has
// moved. A Diff is not replicated state. It may name more than has changed, but never less.

// maxIDs bounds each list of a Diff that nobody takes, as in an offline replay.
const maxIDs = 1 << 16

// Diff lists what was created, replaced or deleted. The zero value is empty.
type Diff struct {
	// All means that anything may have changed, as after a snapshot or a cluster-wide setting. The lists are then empty.
	All bool
	// Brokers means that a Kafka listener was added, changed or removed.
	Brokers bool

	Groups []model.GroupID
	Topics []model.TopicID
	// Subscriptions includes those whose topic has gained partitions.
	Subscriptions []model.SubscriptionID
}

// addAll records a change that can concern everything.
func (d *Diff) addAll() { *d = Diff{All: true} }

// addGroup records a group.
func (d *Diff) addGroup(id model.GroupID) { add(d, &d.Groups, id) }

// addTopic records a topic.
func (d *Diff) addTopic(id model.TopicID) { add(d, &d.Topics, id) }

// addSubscription records a subscription.
func (d *Diff) addSubscription(id model.SubscriptionID) { add(d, &d.Subscriptions, id) }

func add[ID any](d *Diff, list *[]ID, id ID) {
	if d.All || len(*list) >= maxIDs {
		d.addAll()
		return
	}
	*list = append(*list, id)
}

// Take returns the diff with sorted lists of distinct IDs, and empties it.
func (d *Diff) Take() Diff {
	taken := *d
	*d = Diff{}
	taken.Groups = distinct(taken.Groups)
	taken.Topics = distinct(taken.Topics)
	taken.Subscriptions = distinct(taken.Subscriptions)
	return taken
}

func distinct[ID ~uint64](ids []ID) []ID {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Partitions returns the sorted groups whose leaders depend on what has changed: the listed groups, and the
// partitions of each listed topic, of its hidden topics and of the topic that it belongs to.
func (d *Diff) Partitions(c model.Catalog) []model.GroupID {
	ids := slices.Clone(d.Groups)
	for _, id := range d.Topics {
		t, exists := c.TopicByID(id)
		if !exists {
			continue
		}
		owner := model.OwnerOf(c, t).Name
		for _, name := range []string{owner, model.StagingName(owner), model.ChunkTopicName(owner)} {
			if related, ok := c.Topic(name); ok {
				ids = append(ids, related.Partitions...)
			}
		}
	}
	return distinct(ids)
}
