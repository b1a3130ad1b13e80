package faults

import (
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// CarryOut does what a strike says and returns what mends it, or nil. A strike on
// a node that is not there does nothing.
func (m *Nemesis) CarryOut(k *config.Strike) (mend func()) {
	n, peer := m.w.Node(k.Node), m.w.Node(k.Peer)
	linked := n != nil && peer != nil && n != peer
	switch k.Kind {
	case config.StrikePowerCut:
		return m.powerCut(k)
	case config.StrikeRolling:
		RestartInTurn(m.w, 0, func() bool { return m.stopped })
		return nil
	case config.StrikeCut, config.StrikeOneWay, config.StrikeHold, config.StrikeReset, config.StrikeSlowLink:
		if linked {
			return m.link(k.Kind, n, peer)
		}
		return nil
	}
	if n == nil {
		return nil
	}
	switch k.Kind {
	case config.StrikeCrash:
		return m.crash(n, k)
	case config.StrikePause:
		n.Pause()
		return n.Resume
	case config.StrikeIsolate:
		return m.isolate(n)
	case config.StrikeBridge:
		return Bridge(m.w, n)
	case config.StrikeSlow:
		return m.slowDisk(n)
	case config.StrikeHang:
		n.World.Fault(n.ID, world.KindNotice, "disk stalls")
		n.Stalled = true
		return n.Unstall
	case config.StrikeFreeze:
		return Freeze(m.w, n)
	case config.StrikeClockStep:
		return m.stepClocks(n, k)
	case config.StrikeJump:
		m.jump(n, k.By)
	case config.StrikeFull:
		return m.full(n, k.Free)
	case config.StrikeFail:
		return m.failDisk(n, k)
	case config.StrikeDamage:
		return m.damage(n, k)
	case config.StrikeWipe:
		return m.wipe(n, k)
	case config.StrikeSetBack:
		return m.setBack(n)
	case config.StrikeDiskCrash:
		m.diskCrash(n, k)
	case config.StrikeAstray:
		return m.astray(n, k)
	}
	return nil
}

// DiskCalls are the calls that can be made to fail.
var DiskCalls = map[string]simdisk.Op{"sync": simdisk.OpSync, "write": simdisk.OpWrite, "read": simdisk.OpRead}

// InterruptUpgrade may inject a fault just after node n began a step of the finalization.
func (m *Nemesis) InterruptUpgrade(n *world.Node) {
	w := m.w
	u, s := w.Opts.Operator.Upgrade, w.Versions.Faults
	if !s.Hit(u.Interrupt) {
		return
	}
	other := w.Nodes[s.IntN(len(w.Nodes))]
	fault := config.Strike{Kind: random.Pick(s, config.StrikeCrash, config.StrikeCrash, config.StrikePowerCut,
		config.StrikeIsolate, config.StrikeFull, config.StrikeWipe),
		Node: random.Pick(s, n, n, other).ID, Unsynced: []string{string(w.DrawUnsynced(s))}}
	w.Loop.After(s.Between(0, 2*w.Opts.Disk.MaxSync), func() {
		if m.stopped {
			return
		}
		w.Probe(world.ProbeUpgradeInterrupted)
		if s.IntN(3) == 0 {
			other.SwitchRelease(w.OlderRelease(s), s)
		} else if undo := m.CarryOut(&fault); undo != nil {
			w.Loop.After(s.About(time.Second), func() {
				if !m.stopped {
					undo()
				}
			})
		}
	})
}
