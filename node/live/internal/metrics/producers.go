package metrics

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// reportProducers reports what the catalog and the node's partitions keep of producers.
func reportProducers(to engine.Sink, l *core.Load) {
	names := to.Gauge("tapedeck_producer_names",
		"Producer names in the catalog: chosen by applications, or random ones of clients before 0.7.0.", "kind")
	names(float64(l.ProducerNames.Chosen), "chosen")
	names(float64(l.ProducerNames.Random), "random")
	forgotten := to.Counter("tapedeck_producer_names_forgotten_total",
		"Producer names that the catalog has forgotten at its limit.", "kind")
	forgotten(float64(l.ProducerNames.ChosenForgotten), "chosen")
	forgotten(float64(l.ProducerNames.RandomForgotten), "random")
	to.Gauge("tapedeck_producer_names_limit_used_ratio",
		"Used share of the limit at which chosen producer names are forgotten.")(l.ProducerNames.RoomUsed)

	tracked := to.Gauge("tapedeck_tracked_producers",
		"Producers that the node's replicas track: active, idle, or expired with only a fence left.", "state")
	tracked(float64(l.Producers.Active), "active")
	tracked(float64(l.Producers.Idle), "idle")
	tracked(float64(l.Producers.Fences), "fence")
	to.Gauge("tapedeck_tracked_producers_max",
		"Active and idle producers of the node's replica that has the most.")(float64(l.Producers.Fullest))
	to.Gauge("tapedeck_message_ids", "Message IDs that the node's replicas remember.")(float64(l.MessageIDs))
	to.Gauge("tapedeck_checkpoint_bytes", "Size of the state in the last checkpoint.")(float64(l.CheckpointBytes))
}
