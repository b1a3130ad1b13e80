package live

import "github.com/prometheus/client_golang/prometheus"

// watchBudgets exports a node's memory and descriptor budgets and their use.
func (m *metrics) watchBudgets(n *Node) {
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"node": string(n.cfg.ID)}, m.registry)
	gauge := func(name, help string, read func() int) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
			func() float64 { return float64(read()) }))
	}
	counter := func(name, help string, read func() uint64) {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help},
			func() float64 { return float64(read()) }))
	}
	b := n.budgets
	memory := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "tapedeck_memory_budget_bytes", Help: "The node's memory limit (total) and the budgets derived from it.",
	}, []string{"budget"})
	for name, bytes := range map[string]int64{
		"total": n.cfg.Memory, "requests": b.requestBytes, "responses": b.responseBytes, "packets": b.packetBytes,
		"recent": int64(b.core.RecentBytes), "journal_queue": int64(b.core.JournalQueueBytes),
		"segment_queue": b.core.SegmentQueueBytes, "object_cache": int64(b.core.ObjectCacheBytes),
	} {
		memory.WithLabelValues(name).Set(float64(bytes))
	}
	reg.MustRegister(memory)

	gauge("tapedeck_connections", "Open incoming connections of clients, peers and probes.",
		func() int { return n.conns.Stats().Open })
	gauge("tapedeck_client_connections", "Open client connections.", func() int { return n.conns.Stats().Clients })
	gauge("tapedeck_client_connections_limit", "Maximum number of client connections.",
		func() int { return b.clientConns })
	counter("tapedeck_connections_refused_total", "Client connections refused at the limit.",
		func() uint64 { return n.conns.Stats().Refused })
	counter("tapedeck_connections_evicted_total", "Idle connections closed to admit new ones.",
		func() uint64 { return n.conns.Stats().Evicted })

	files, ok := n.cfg.FS.(descriptorCache)
	if !ok {
		return
	}
	gauge("tapedeck_storage_descriptors", "File descriptors in use for segments and checkpoints.",
		func() int { return files.FileStats().Open })
	gauge("tapedeck_storage_descriptors_limit", "Maximum number of file descriptors for segments and checkpoints.",
		func() int { return files.FileStats().Limit })
	counter("tapedeck_storage_descriptors_evicted_total", "Files closed to stay within the descriptor limit.",
		func() uint64 { return files.FileStats().Evictions })
}
