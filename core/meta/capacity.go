package meta

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/model"
)

// NoteUsage reports how full the catalog is.
func NoteUsage(m *Machine, now model.Wall, usage *capacity.Usage) {
	s := m.state
	note := func(l capacity.Limit, used, size int) { usage.Note(l, "", int64(used), int64(size)) }
	note(capacity.Nodes, len(s.nodes), MaxNodes)
	note(capacity.Topics, len(s.topics), maxTopics)
	note(capacity.Partitions, s.partitionCount(), maxAllPartitions)
	note(capacity.Subscriptions, len(s.subscriptions), maxSubscriptions)
	note(capacity.PushSubscriptions, s.totals.pushSubscriptions, maxPushSubscriptions)
	note(capacity.ShareSubscriptions, s.totals.automaticSubscriptions, maxAutomaticSubscriptions)
	note(capacity.LabelBytes, s.totals.labelBytes, maxAllLabelBytes)
	note(capacity.GroupConfigBytes, s.totals.groupConfigBytes, maxGroupConfigBytes)
	auth.NoteUsage(s.policy, now, usage)
}
