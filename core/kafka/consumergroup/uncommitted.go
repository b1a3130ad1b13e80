package consumergroup

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file tells since when a group is expected to commit in a partition in which it has no offset.

// trackUncommitted returns the record of an assigned partition without an offset.
func (p *progress) trackUncommitted(id partitionID, now model.Mono) *partitionProgress {
	if p.uncommitted == nil {
		p.uncommitted = map[partitionID]*partitionProgress{}
	}
	if p.uncommitted[id] == nil {
		p.uncommitted[id] = &partitionProgress{changedAt: now, attendedAt: now}
	}
	return p.uncommitted[id]
}

// committedTopics returns the topics with an offset. The value says that the last commit to one of the topic's
// partitions was not a member's.
func (g *consumerGroup) committedTopics() (selfAssigned map[model.TopicID]bool) {
	selfAssigned = map[model.TopicID]bool{}
	for i := range g.offsets {
		o := &g.offsets[i]
		selfAssigned[o.TopicID] = selfAssigned[o.TopicID] || g.isSelfAssigned(g.progressOf(o))
	}
	return selfAssigned
}

// forgetUnusedTopics drops the unassigned partitions of topics without offsets.
func (g *consumerGroup) forgetUnusedTopics() {
	if len(g.progress.uncommitted) == 0 {
		return
	}
	topics := g.committedTopics()
	maps.DeleteFunc(g.progress.uncommitted, func(id partitionID, record *partitionProgress) bool {
		_, hasOffsets := topics[id.topic]
		return !record.assigned && !hasOffsets
	})
}

// describeUncommitted lists the partitions without an offset, of the topics that the group has read. Its last change
// was unchanged ago.
func (g *consumerGroup) describeUncommitted(h group.Host, unchanged time.Duration) (out []call.OffsetProgress) {
	records, now := g.progress.uncommitted, h.Now()
	selfAssigned := g.committedTopics()
	topics := slices.Collect(maps.Keys(selfAssigned)) // order: sorted below
	for id := range records {                         // order: sorted below
		topics = append(topics, id.topic)
	}
	slices.Sort(topics)
	// Some healthy groups never commit. They cannot be told from one that hangs at its very first message.
	// One that crashes there shows in its restarts.
	shouldCommit := len(g.offsets) > 0
	factsOf := func(id partitionID) (facts call.CommitProgress) {
		record := records[id]
		switch {
		case !shouldCommit:
		case record != nil && record.assigned:
			facts.UnchangedFor = now.Sub(record.changedAt)
		case selfAssigned[id.topic]: // its consumer may read only some partitions
		case record != nil:
			facts.UnchangedFor, facts.UnattendedFor = now.Sub(record.changedAt), now.Sub(record.attendedAt)
		case len(g.members) == 0: // they left before this leader's election, or before the partition was added
			facts.UnchangedFor, facts.UnattendedFor = unchanged, unchanged
		case g.hasAssignments(): // it was added after the last rebalance
			sinceRebalance := now.Sub(g.progress.rebalanceStart)
			facts.UnchangedFor, facts.UnattendedFor = sinceRebalance, sinceRebalance
		}
		return facts
	}
	for _, topicID := range slices.Compact(topics) {
		topic, exists := h.Catalog().TopicByID(topicID)
		if !exists {
			continue
		}
		for p := range topic.Partitions {
			id := partitionID{topicID, model.Partition(p)}
			if g.storedOffset(id) != nil {
				continue
			}
			out = append(out, call.OffsetProgress{TopicID: topicID, Partition: id.partition, CommitProgress: factsOf(id)})
		}
	}
	return out
}
