package config

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// PlacementOptions configure the reconciler and the operator's use of it.
type PlacementOptions struct {
	RepairAfter time.Duration // 0: the cluster runs without the reconciler
	Racks       int           // assigned to the nodes in turn; 0: none
	CopyRate    uint64        // bytes per second; 0: no limit
	Resize      time.Duration // mean time between changes of a replication factor; 0: never
	MinReplicas uint32        // the lowest factor that such a change sets
	Pause       time.Duration // mean time between pauses of rebalancing; 0: never
}

// drawPlacement mostly makes RepairAfter so short that ordinary faults exceed it.
func drawPlacement(s *random.Stream, o *Options) {
	const second = time.Second
	o.Operator.Placement = PlacementOptions{
		RepairAfter: random.Pick(s, second, second, 3*second, 10*time.Minute),
		Racks:       random.Pick(s, 0, 0, 2, 3),
		CopyRate:    random.Pick[uint64](s, 0, 0, 200<<10),
		Resize:      random.Pick(s, 0, 0, 0, 8*second),
		MinReplicas: random.Pick[uint32](s, 1, 3),
		Pause:       random.Pick(s, 0, 0, 0, 10*second),
	}
	if s.IntN(4) == 0 && o.Nodes > 1 {
		o.Nodes++ // a spare
	}
}

func (p *PlacementOptions) knobs() []Knob {
	return []Knob{durationKnob("repair_after", &p.RepairAfter), numberKnob("racks", &p.Racks),
		numberKnob("copy_rate", &p.CopyRate), durationKnob("resize", &p.Resize),
		numberKnob("min_replicas", &p.MinReplicas), durationKnob("pause", &p.Pause)}
}
