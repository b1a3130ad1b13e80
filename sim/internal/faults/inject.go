package faults

import (
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// limitedCPUPercent of a core saturates a node even with the small load of a seed.
const limitedCPUPercent = 2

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
	case config.StrikeRestart:
		if n.Up {
			n.Stop(func() { n.StartIn(k.For) })
		}
	case config.StrikeDowngrade:
		n.SwitchRelease(m.w.OlderRelease(), m.w.Versions.Faults)
	case config.StrikePause:
		n.Pause()
		return n.Resume
	case config.StrikeCPULimit:
		n.LimitCPU(limitedCPUPercent)
		return func() { n.LimitCPU(0) }
	case config.StrikeBlockedLoop:
		n.BlockLoop(true)
		return func() { n.BlockLoop(false) }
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
	case config.StrikeSegmentDamage:
		m.damageSegments(n, k)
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
