package consumergroup

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The names of the assignors.
const (
	assignmentUniform = "uniform"
	assignmentRange   = "range"
)

// subscriber is an assignor's view of a member.
type subscriber struct {
	ID, Instance string
	Topics       []*model.Topic     // by ID
	Target       []call.PartitionID // its previous one
}

func (s *subscriber) topic(id model.TopicID) *model.Topic {
	i, found := slices.BinarySearchFunc(s.Topics, id,
		func(t *model.Topic, id model.TopicID) int { return cmp.Compare(t.ID, id) })
	if !found {
		return nil
	}
	return s.Topics[i]
}

// assignor returns the sorted target of each member.
type assignor func(members []subscriber) [][]call.PartitionID

// assignorNamed returns an assignor, or nil.
func assignorNamed(name string) assignor {
	switch name {
	case assignmentUniform:
		return assignUniform
	case assignmentRange:
		return assignRanges
	}
	return nil
}

// topicsOf returns the topics to which any member subscribes, by ID.
func topicsOf(members []subscriber) []*model.Topic {
	all := map[model.TopicID]*model.Topic{}
	for _, m := range members {
		for _, t := range m.Topics {
			all[t.ID] = t
		}
	}
	var topics []*model.Topic
	for _, id := range slices.Sorted(maps.Keys(all)) {
		topics = append(topics, all[id])
	}
	return topics
}

// assignRanges gives each subscriber of a topic consecutive partitions. Topics with the same subscribers and partition
// count are divided alike.
func assignRanges(members []subscriber) [][]call.PartitionID {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return compareForRanges(&members[a], &members[b]) })
	targets := make([][]call.PartitionID, len(members))
	for _, t := range topicsOf(members) {
		subscribers := slices.DeleteFunc(slices.Clone(order), func(i int) bool { return members[i].topic(t.ID) == nil })
		next := model.Partition(0)
		for rank, i := range subscribers {
			count := len(t.Partitions) / len(subscribers)
			if rank < len(t.Partitions)%len(subscribers) {
				count++
			}
			for range count {
				targets[i] = append(targets[i], call.PartitionID{Topic: t.ID, Partition: next})
				next++
			}
		}
	}
	return targets
}

// compareForRanges puts static members first, in an order that their restarts do not change.
func compareForRanges(a, b *subscriber) int {
	switch {
	case a.Instance != "" && b.Instance == "":
		return -1
	case a.Instance == "" && b.Instance != "":
		return 1
	}
	return cmp.Or(strings.Compare(a.Instance, b.Instance), strings.Compare(a.ID, b.ID))
}

// assignUniform evens out the members' partition counts, and moves only the partitions that this requires.
// In the end, no member has a partition that a subscriber with at least two fewer could take.
func assignUniform(members []subscriber) [][]call.PartitionID {
	b := balancer{members: members, targets: make([][]call.PartitionID, len(members))}
	kept := map[call.PartitionID]bool{}
	for i := range members {
		for _, p := range members[i].Target {
			t := members[i].topic(p.Topic)
			if t != nil && int(p.Partition) < len(t.Partitions) && !kept[p] {
				kept[p] = true
				b.targets[i] = append(b.targets[i], p)
			}
		}
	}
	for _, t := range topicsOf(members) {
		for number := range t.Partitions {
			if p := (call.PartitionID{Topic: t.ID, Partition: model.Partition(number)}); !kept[p] {
				i := b.leastLoaded(t.ID)
				b.targets[i] = append(b.targets[i], p)
			}
		}
	}
	// Each move lowers the sum of the squared counts, so this ends.
	for b.balance() {
	}
	for _, target := range b.targets {
		slices.SortFunc(target, call.PartitionID.Compare)
	}
	return b.targets
}

type balancer struct {
	members []subscriber
	targets [][]call.PartitionID // the partitions that a member has had longest come first
}

func (b *balancer) load(i int) int { return len(b.targets[i]) }

// leastLoaded returns the first of a topic's subscribers with the fewest partitions.
func (b *balancer) leastLoaded(topic model.TopicID) int {
	least := -1
	for i := range b.members {
		isLower := least < 0 || b.load(i) < b.load(least)
		if isLower && b.members[i].topic(topic) != nil {
			least = i
		}
	}
	return least
}

// balance takes partitions from the most loaded members until each has failed to give one away.
// It reports whether it has moved any.
func (b *balancer) balance() (moved bool) {
	failed := make([]bool, len(b.members))
	for {
		most, lowest := -1, -1
		for i := range b.members {
			if !failed[i] && (most < 0 || b.load(i) > b.load(most)) {
				most = i
			}
			if len(b.members[i].Topics) > 0 && (lowest < 0 || b.load(i) < lowest) {
				lowest = b.load(i)
			}
		}
		if most < 0 || b.load(most) <= max(1, lowest+1) {
			return moved
		}
		if b.giveAway(most) {
			moved = true
		} else {
			failed[most] = true
		}
	}
}

// giveAway moves one of a member's partitions to a member with at least two fewer, if there is one.
func (b *balancer) giveAway(from int) bool {
	tried := map[model.TopicID]bool{}
	for at, p := range slices.Backward(b.targets[from]) {
		if tried[p.Topic] {
			continue
		}
		tried[p.Topic] = true
		if to := b.leastLoaded(p.Topic); b.load(to)+1 < b.load(from) {
			b.targets[from] = slices.Delete(b.targets[from], at, at+1)
			b.targets[to] = append(b.targets[to], p)
			return true
		}
	}
	return false
}
