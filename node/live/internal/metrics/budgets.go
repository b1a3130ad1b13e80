package metrics

import (
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// collectBudgets reports a node's memory and descriptor budgets and their use.
func (m *Metrics) collectBudgets(to engine.Sink) {
	c := m.sources.Control
	b, conns := c.Budgets, c.Conns.Stats()
	to.Gauge("tapedeck_requests_bytes",
		"Bytes held by requests in flight, and by Kafka batches being converted or stored.",
	)(float64(c.Requests.Load() + c.Conversions.Load()))
	to.Gauge("tapedeck_answers_bytes",
		"Bytes of large responses that clients have not read yet.")(float64(c.Responses.Load()))
	memory := to.Gauge("tapedeck_memory_budget_bytes",
		"The node's memory limit (total) and the budgets derived from it.", "budget")
	for name, bytes := range map[string]int64{
		"total": m.sources.Memory, "requests": b.RequestBytes, "responses": b.ResponseBytes, "packets": b.PacketBytes,
		"recent": int64(b.Core.RecentBytes), "journal_queue": int64(b.Core.JournalQueueBytes),
		"segment_queue": b.Core.SegmentQueueBytes, "object_cache": int64(b.Core.ObjectCacheBytes),
	} {
		memory(float64(bytes), name)
	}

	to.Gauge("tapedeck_tail_streams", "Open streams that read a topic without a subscription.")(float64(c.OpenTails()))
	to.Gauge("tapedeck_connections", "Open incoming connections of clients, peers and probes.")(float64(conns.Open))
	to.Gauge("tapedeck_client_connections", "Open client connections.")(float64(conns.Clients))
	to.Gauge("tapedeck_client_connections_limit", "Maximum number of client connections.")(float64(b.ClientConns))
	to.Counter("tapedeck_connections_refused_total", "Client connections refused at the limit.")(float64(conns.Refused))
	to.Counter("tapedeck_connections_evicted_total",
		"Idle connections closed to admit new ones.")(float64(conns.Evicted))

	files, ok := m.sources.FS.(admission.DescriptorCache)
	if !ok {
		return
	}
	to.Gauge("tapedeck_storage_descriptors",
		"File descriptors in use for segments and checkpoints.")(float64(files.FileStats().Open))
	to.Gauge("tapedeck_storage_descriptors_limit",
		"Maximum number of file descriptors for segments and checkpoints.")(float64(files.FileStats().Limit))
	to.Counter("tapedeck_storage_descriptors_evicted_total",
		"Files closed to stay within the descriptor limit.")(float64(files.FileStats().Evictions))
}
