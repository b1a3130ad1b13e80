package faults

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// largeStep stays far below model.ProducerExpiry, because a step across restarts counts as downtime.
const largeStep = 12 * time.Hour

// drawClockStep draws what a wrong time server does to all nodes, or to all but the first.
func (m *Nemesis) drawClockStep(s *random.Stream) *config.Strike {
	return &config.Strike{Kind: config.StrikeClockStep, Node: m.w.IDs[s.IntN(2)%len(m.w.IDs)],
		By: random.Pick(s, largeStep, largeStep, -largeStep, time.Minute, -time.Minute), Stays: s.IntN(3) == 0}
}

func (m *Nemesis) stepClocks(first *world.Node, k *config.Strike) (correct func()) {
	nodes := m.w.Nodes[first.Index:]
	step := func(by time.Duration) {
		for _, n := range nodes {
			m.jump(n, by)
		}
	}
	step(k.By)
	if k.Stays {
		return nil
	}
	return func() { step(-k.By) }
}

// CorrectClocks undoes the jumps of all wall clocks.
func CorrectClocks(w *world.World) {
	for _, n := range w.Nodes {
		if by := n.Clock.Jumped(); by != 0 {
			n.JumpClock(-by)
			w.Fault(n.ID, world.KindClock, "wall clock corrected")
		}
	}
}
