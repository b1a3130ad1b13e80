package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// watchBudgets exports a node's memory and descriptor budgets and their use.
func (m *Metrics) watchBudgets() {
	c := m.sources.Control
	b := c.Budgets
	m.gauge("tapedeck_requests_bytes", "Bytes held by requests in flight.", c.Requests.Load)
	m.gauge("tapedeck_answers_bytes", "Bytes of large responses that clients have not read yet.", c.Responses.Load)
	memory := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "tapedeck_memory_budget_bytes", Help: "The node's memory limit (total) and the budgets derived from it.",
	}, []string{"budget"})
	for name, bytes := range map[string]int64{
		"total": m.sources.Memory, "requests": b.RequestBytes, "responses": b.ResponseBytes, "packets": b.PacketBytes,
		"recent": int64(b.Core.RecentBytes), "journal_queue": int64(b.Core.JournalQueueBytes),
		"segment_queue": b.Core.SegmentQueueBytes, "object_cache": int64(b.Core.ObjectCacheBytes),
	} {
		memory.WithLabelValues(name).Set(float64(bytes))
	}
	m.Registerer.MustRegister(memory)

	m.gauge("tapedeck_connections", "Open incoming connections of clients, peers and probes.",
		func() int64 { return int64(c.Conns.Stats().Open) })
	m.gauge("tapedeck_client_connections", "Open client connections.",
		func() int64 { return int64(c.Conns.Stats().Clients) })
	m.gauge("tapedeck_client_connections_limit", "Maximum number of client connections.",
		func() int64 { return int64(b.ClientConns) })
	m.counter("tapedeck_connections_refused_total", "Client connections refused at the limit.",
		func() int64 { return int64(c.Conns.Stats().Refused) })
	m.counter("tapedeck_connections_evicted_total", "Idle connections closed to admit new ones.",
		func() int64 { return int64(c.Conns.Stats().Evicted) })

	files, ok := m.sources.FS.(admission.DescriptorCache)
	if !ok {
		return
	}
	m.gauge("tapedeck_storage_descriptors", "File descriptors in use for segments and checkpoints.",
		func() int64 { return int64(files.FileStats().Open) })
	m.gauge("tapedeck_storage_descriptors_limit", "Maximum number of file descriptors for segments and checkpoints.",
		func() int64 { return int64(files.FileStats().Limit) })
	m.counter("tapedeck_storage_descriptors_evicted_total", "Files closed to stay within the descriptor limit.",
		func() int64 { return int64(files.FileStats().Evictions) })
}
