package metrics

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// maxCompactedTopics bounds the topics with series of their own. The rest count as "(other)".
const maxCompactedTopics = 1000

// compactions describes the partitions of compacted topics that this node leads.
func compactions(to engine.Sink, s *core.Shard) {
	catalog, topics, running := s.Catalog(), map[string]call.CompactionStatus{}, 0.0
	for _, id := range s.Replicas() {
		p, ok := s.Replica(id).Machine().(*partition.Machine)
		if !ok || catalog == nil {
			continue
		}
		t, ok := catalog.TopicByID(s.Replica(id).Group().Topic)
		if !ok || !t.Cleanup.Compacts() {
			continue
		}
		if status := p.CompactionStatus(); status != nil {
			name := t.Name
			if _, named := topics[name]; !named && len(topics) >= maxCompactedTopics {
				name = "(other)"
			}
			sum := topics[name]
			topics[name] = call.CompactionStatus{Bytes: sum.Bytes + status.Bytes,
				BacklogBytes: sum.BacklogBytes + status.BacklogBytes, StalledFor: max(sum.StalledFor, status.StalledFor)}
			running += engine.One(status.Running)
		}
	}
	to.Gauge("tapedeck_compactions_running", "Compaction passes in progress.")(running)
	compacted := to.Gauge("tapedeck_compacted_bytes", "Size of the compacted messages.", "topic")
	backlog := to.Gauge("tapedeck_compaction_backlog_bytes",
		"Size of the closed segments that are not compacted.", "topic")
	stalled := to.Gauge("tapedeck_compaction_stalled_seconds",
		"The longest that a partition's compaction has been due without progress.", "topic")
	for name, sum := range topics {
		compacted(float64(sum.Bytes), name)
		backlog(float64(sum.BacklogBytes), name)
		stalled(sum.StalledFor.Seconds(), name)
	}
}
