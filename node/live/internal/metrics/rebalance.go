package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
)

func rebalanceMetrics(shard *core.Shard) []prometheus.Metric {
	s := shard.Rebalance()
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	moves := prometheus.NewDesc("tapedeck_rebalance_moves", "Moves in the current plan.", []string{"state"}, nil)
	return []prometheus.Metric{
		prometheus.MustNewConstMetric(moves, gauge, float64(s.Plan.Running), "running"),
		prometheus.MustNewConstMetric(moves, gauge, float64(s.Plan.Queued), "queued"),
		prometheus.MustNewConstMetric(moves, gauge, float64(s.Plan.Blocked), "blocked"),
		metric(gauge, "tapedeck_rebalance_paused", "1 while an operator has paused rebalancing.", one(s.Plan.Paused)),
		metric(gauge, "tapedeck_repair_suspended", "1 while too many nodes are unreachable to replace them.",
			one(s.Plan.Suspended != "")),
		metric(gauge, "tapedeck_nodes_failed", "Nodes that are down for longer than --repair-after.", float64(s.FailedNodes)),
		metric(counter, "tapedeck_rebalance_moves_started_total", "Moves that this node proposed.", float64(s.MovesStarted)),
		metric(counter, "tapedeck_rebalance_copied_bytes_total", "Bytes that moves copied to this node.",
			float64(s.CopiedBytes)),
	}
}
