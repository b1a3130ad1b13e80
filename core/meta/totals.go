package meta

import (
	"maps"

	"github.com/tapedeck/tapedeck/core/model"
)

// totals are sums over the catalog, which every change keeps current so that none has to scan it.
type totals struct {
	labelBytes        int // see maxAllLabelBytes
	subscriptionBytes int // see maxAllSubscriptionBytes
	pushSubscriptions int
	deadLetterSources map[string]int // subscriptions, by the name of their dead-letter topic
	replicas          map[placeKey]int
	leaders           map[placeKey]int // preferred ones

	automaticSubscriptions int
	groupConfigBytes       int
}

// groupClass distinguishes the groups that placement counts differently.
type groupClass uint8

const (
	classSystem groupClass = iota // the metadata and the coordinators
	classVisible
	classHidden
)

type placeKey struct {
	node  model.NodeID
	class groupClass
}

// classOf returns the class of a topic's partitions, or classSystem for nil.
func classOf(t *model.Topic) groupClass {
	switch {
	case t == nil:
		return classSystem
	case t.IsHidden():
		return classHidden
	}
	return classVisible
}

// recount computes the totals from the lists and the index of topics.
func (s *state) recount() totals {
	sum := totals{deadLetterSources: map[string]int{}, replicas: map[placeKey]int{}, leaders: map[placeKey]int{}}
	for _, t := range s.topics {
		sum.countTopic(t, 1)
	}
	for _, d := range s.subscriptions {
		sum.countSubscription(d, 1)
	}
	for _, g := range s.groups {
		sum.countGroup(g, classOf(s.index.topicByID[g.Topic]), 1)
	}
	for _, c := range s.groupConfigs {
		sum.groupConfigBytes += groupConfigBytes(c)
	}
	return sum
}

// The count methods add with a sign of 1, and subtract with -1.

func (sum *totals) countTopic(t *model.Topic, sign int) {
	sum.labelBytes += sign * (labelBytes(t.Labels) + labelBytes(t.KafkaConfig))
}

func (sum *totals) countSubscription(d *model.Subscription, sign int) {
	sum.labelBytes += sign * (labelBytes(d.Labels) + len(d.Alias))
	sum.subscriptionBytes += sign * subscriptionBytes(d.Settings.Filter, d.StartsAt)
	if d.Settings.Push.URL != "" {
		sum.pushSubscriptions += sign
	}
	if d.Settings.Automatic == model.On {
		sum.automaticSubscriptions += sign
	}
	if name := d.Settings.DeadLetterTopic; name != "" {
		addCount(sum.deadLetterSources, name, sign)
	}
}

func (sum *totals) countGroup(g *model.Group, class groupClass, sign int) {
	for i, r := range g.Replicas {
		addCount(sum.replicas, placeKey{r.Node, class}, sign)
		if i == 0 {
			addCount(sum.leaders, placeKey{r.Node, class}, sign)
		}
	}
	if g.Change.Add.ID != 0 {
		addCount(sum.replicas, placeKey{g.Change.Add.Node, class}, sign)
	}
}

func addCount[K comparable](counts map[K]int, key K, n int) {
	counts[key] += n
	if counts[key] == 0 {
		delete(counts, key)
	}
}

func (sum *totals) equal(o totals) bool {
	return sum.labelBytes == o.labelBytes && sum.subscriptionBytes == o.subscriptionBytes &&
		sum.pushSubscriptions == o.pushSubscriptions && maps.Equal(sum.deadLetterSources, o.deadLetterSources) &&
		sum.automaticSubscriptions == o.automaticSubscriptions && sum.groupConfigBytes == o.groupConfigBytes &&
		maps.Equal(sum.replicas, o.replicas) && maps.Equal(sum.leaders, o.leaders)
}
