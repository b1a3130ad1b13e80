package metrics

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// maxScheduleTopics bounds the topics whose scheduled messages are described one by one.
const maxScheduleTopics = 1000

// schedules describes the scheduled messages that this node releases.
func schedules(to engine.Sink, s *core.Shard) {
	pending := to.Gauge("tapedeck_scheduled_pending",
		"Scheduled messages that are neither released nor canceled.", "topic")
	pendingBytes := to.Gauge("tapedeck_scheduled_pending_bytes", "Size of the pending scheduled messages.", "topic")
	count, overdue, loaded := 0, 0.0, 0.0
	for topic, status := range s.Schedules {
		if count++; count <= maxScheduleTopics {
			pending(float64(status.Pending), topic)
			pendingBytes(float64(status.PendingBytes), topic)
		}
		overdue = max(overdue, status.Overdue.Seconds())
		loaded += float64(status.LoadedBytes)
	}
	to.Gauge("tapedeck_scheduled_loaded_bytes", "Scheduled messages that this node holds in memory.")(loaded)
	to.Gauge("tapedeck_scheduled_overdue_seconds",
		"The longest that a due message has waited for its release, in the topics that this node releases.")(overdue)
}
