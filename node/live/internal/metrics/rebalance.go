package metrics

import (
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

func rebalanceMetrics(to engine.Sink, shard *core.Shard) {
	s := shard.Rebalance()
	moves := to.Gauge("tapedeck_rebalance_moves", "Moves in the current plan.", "state")
	moves(float64(s.Plan.Running), "running")
	moves(float64(s.Plan.Queued), "queued")
	moves(float64(s.Plan.Blocked), "blocked")
	to.Gauge("tapedeck_rebalance_paused", "1 while an operator has paused rebalancing.")(engine.One(s.Plan.Paused))
	to.Gauge("tapedeck_repair_suspended",
		"1 while too many nodes are unreachable to replace them.")(engine.One(s.Plan.Suspended != ""))
	to.Gauge("tapedeck_nodes_failed", "Nodes that are down for longer than --repair-after.")(float64(s.FailedNodes))
	to.Counter("tapedeck_rebalance_moves_started_total", "Moves that this node proposed.")(float64(s.MovesStarted))
	to.Counter("tapedeck_rebalance_copied_bytes_total", "Bytes that moves copied to this node.")(float64(s.CopiedBytes))
}
