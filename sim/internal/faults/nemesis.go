package faults

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// Nemesis breaks things during the safety phase. Each kind of fault is a habit
// with a random stream of its own, so that taking one away leaves the others'
// strikes where they were. Given strikes take the place of all habits.
type Nemesis struct {
	w        *world.World
	began    time.Duration
	stopped  bool
	harmless bool            // see During
	Struck   []config.Strike // what was done, in order

	Points *PointInjector
	alone  *random.Stream // whether what is damaged is left alone with it
	crowd  *random.Stream // whether all disks but one are full
}

// habit is one kind of fault. draw says what its next strike is, or nil.
type habit struct {
	name         string
	every, mends time.Duration // means; every 0: never
	draw         func(s *random.Stream) *config.Strike
}

// New returns a nemesis that only counts operations until its Points are given faults.
func New(w *world.World) *Nemesis { return newNemesis(w, 0) }

func newNemesis(w *world.World, every time.Duration) *Nemesis {
	m := &Nemesis{w: w, began: w.Loop.Now, alone: w.Stream("nemesis alone"), crowd: w.Stream("nemesis crowd")}
	m.Points = startInjector(w, every, m.inject, func(k config.Strike) { m.Struck = append(m.Struck, k) })
	return m
}

// StartAtPoints injects faults at the nodes' operations until Stop, with the given mean interval
// unless that is 0. It ignores the world's rates and strikes, except those of the object store.
func StartAtPoints(w *world.World, every time.Duration) *Nemesis {
	m := newNemesis(w, every)
	w.Nemesis = m
	w.Objects.StartFaults()
	return m
}

// During injects faults at the nodes' operations while a procedure runs, unless every is 0. They
// destroy no data, because World.MayHarm cannot know what the procedure creates, and end by themselves.
func During(w *world.World, every time.Duration, procedure func()) {
	if every > 0 {
		m := newNemesis(w, every)
		w.Nemesis, m.harmless = m, true
		defer m.Points.Stop()
		w.Loop.After(10*time.Second, func() { // frequent restarts can prevent all progress
			if w.Nemesis == m {
				m.Points.Stop()
			}
		})
	}
	procedure()
}

// Start injects the faults of the world's options until Stop.
func Start(w *world.World) *Nemesis {
	if w.Opts.Planned {
		m := StartAtPoints(w, 0)
		for _, k := range w.Opts.Strikes {
			if k.On != "" {
				m.Points.Plan(k)
				continue
			}
			w.Loop.After(k.At, func() {
				if !m.stopped {
					m.strike(k)
				}
			})
		}
		return m
	}
	f := &w.Opts.Faults
	m := StartAtPoints(w, f.Ambush)
	for _, h := range append(m.harms(), []habit{
		{"crash", f.Crash, f.CrashFor, m.drawCrash},
		{"disk crash", f.DiskCrash, f.CrashFor, m.drawDiskCrash},
		{"power cut", f.PowerCut, f.CrashFor, m.drawPowerCut},
		{"pause", f.Pause, f.PauseFor, m.drawOn(config.StrikePause)},
		{"cpu limit", f.Pause, 2 * f.PauseFor, m.drawOn(config.StrikeCPULimit)},
		{"blocked loop", 2 * f.Pause, 2 * f.PauseFor, m.drawOn(config.StrikeBlockedLoop)},
		{"cut", f.Cut, f.CutFor, m.drawLink(config.StrikeCut)},
		{"one way", f.OneWay, f.OneWayFor, m.drawLink(config.StrikeOneWay)},
		{"isolate", f.Isolate, f.IsolateFor, m.drawOn(config.StrikeIsolate)},
		{"hold", f.Hold, f.HoldFor, m.drawLink(config.StrikeHold)},
		{"reset", f.Reset, 0, m.drawLink(config.StrikeReset)},
		{"slow disk", f.SlowDisk, f.SlowFor, m.drawOn(config.StrikeSlow)},
		{"hanging disk", f.HangDisk, f.HangFor, m.drawOn(config.StrikeHang)},
		{"jump", f.Jump, 0, m.drawJump},
		{"freeze", f.Freeze, f.FreezeFor, m.drawFreeze},
		{"clock step", f.ClockStep, f.StepFor, m.drawClockStep},
		{"bridge", f.Bridge, f.BridgeFor, m.drawOn(config.StrikeBridge)},
		{"slow link", f.SlowLink, f.LinkFor, m.drawLink(config.StrikeSlowLink)},
		{"rolling restart", f.Rolling, 0, func(*random.Stream) *config.Strike {
			return &config.Strike{Kind: config.StrikeRolling}
		}},
	}...) {
		if h.every > 0 {
			m.live(h, w.Stream("nemesis "+h.name))
		}
	}
	return m
}

// live schedules the next strike of a habit, and after it the one after.
func (m *Nemesis) live(h habit, s *random.Stream) {
	m.w.Loop.After(s.About(h.every), func() {
		if m.stopped {
			return
		}
		k, lasts := h.draw(s), s.About(h.mends)
		if k != nil {
			k.At = m.w.Loop.Now - m.began
			if h.mends > 0 {
				k.For = lasts
			}
			m.strike(*k)
		}
		m.live(h, s)
	})
}

// strike carries a strike out, and mends it when its time is over.
func (m *Nemesis) strike(k config.Strike) {
	m.Struck = append(m.Struck, k)
	m.inject(k)
}

func (m *Nemesis) inject(k config.Strike) {
	if m.stopped || m.harmless && k.Kind == config.StrikeWipe {
		return
	}
	mend := m.CarryOut(&k)
	if mend == nil {
		return
	}
	m.w.Loop.After(k.For, func() {
		if !m.stopped {
			mend()
		}
	})
}

// Stop ends all strikes and mends everything.
func (m *Nemesis) Stop() {
	m.stopped = true
	m.Points.Stop()
	w := m.w
	w.Trace.Say(w.Loop.Now, "all", world.KindPhase, "heal")
	w.Trace.Note(w.Loop.Now, 0, world.KindPhase, 2)
	w.Net.HealAll(w.IDs)
	w.Net.Loss, w.Net.Duplicate, w.Net.Reorder, w.Net.Burst, w.Net.Damage = 0, 0, 0, 0, 0
	w.Opts.Network.ClientLossOfRequest, w.Opts.Network.ClientLossOfReply = 0, 0
	w.Opts.Disk.Stall, w.Opts.Disk.SyncStall = 0, 0
	w.Objects.Heal()
	for _, n := range w.Nodes {
		n.Slow = false
		n.Clock.Thaw(w.Loop.Now)
		n.Unstall()
		n.LimitCPU(0)
		n.BlockLoop(false)
		n.Resume()
	}
	w.HealHarm()
	for _, n := range w.Nodes {
		if !n.Up && !n.Harm.Retired {
			n.Start()
		}
	}
}

// target picks a node: often the leader of some group, else any.
func (m *Nemesis) target(s *random.Stream) *world.Node {
	index, aim, which := s.IntN(len(m.w.Nodes)), s.Hit(m.w.Opts.Faults.AimAtLeader), s.Uint64()
	if aim {
		if leaders := m.w.Leaders(); len(leaders) > 0 {
			return leaders[which%uint64(len(leaders))]
		}
	}
	return m.w.Nodes[index]
}

// pair picks a node and another one; false in a cluster of one.
func (m *Nemesis) pair(s *random.Stream) (a, b *world.Node, ok bool) {
	a = m.target(s)
	if len(m.w.Nodes) < 2 {
		return a, nil, false
	}
	i := (a.Index + 1 + s.IntN(len(m.w.Nodes)-1)) % len(m.w.Nodes)
	return a, m.w.Nodes[i], true
}

// drawOn draws a strike that says nothing but whom it befalls.
func (m *Nemesis) drawOn(kind string) func(s *random.Stream) *config.Strike {
	return func(s *random.Stream) *config.Strike { return &config.Strike{Kind: kind, Node: m.target(s).ID} }
}

func (m *Nemesis) drawCrash(s *random.Stream) *config.Strike {
	n, keep, again := m.target(s), m.w.DrawUnsynced(s), s.Hit(2000)
	return &config.Strike{Kind: config.StrikeCrash, Node: n.ID, Unsynced: []string{string(keep)}, Again: again}
}

func (m *Nemesis) crash(n *world.Node, k *config.Strike) func() {
	if !n.Up {
		return nil
	}
	n.Crash(k.UnsyncedAt(0))
	return func() {
		if n.Up || n.Harm.Retired {
			return
		}
		n.Start()
		if k.Again && n.Up { // power fails once more, just after recovery
			n.Crash(m.w.DrawUnsynced(m.w.Crashes))
			n.Start()
		}
	}
}

func (m *Nemesis) drawPowerCut(s *random.Stream) *config.Strike {
	k := &config.Strike{Kind: config.StrikePowerCut}
	for range m.w.Nodes {
		k.Unsynced = append(k.Unsynced, string(m.w.DrawUnsynced(s)))
	}
	return k
}

func (m *Nemesis) powerCut(k *config.Strike) func() {
	for i, n := range m.w.Nodes {
		n.Crash(k.UnsyncedAt(i))
	}
	return func() {
		for _, n := range m.w.Nodes {
			if !n.Up && !n.Harm.Retired {
				n.Start()
			}
		}
	}
}

// drawLink draws which link a strike befalls, and one way in which direction.
func (m *Nemesis) drawLink(kind string) func(s *random.Stream) *config.Strike {
	return func(s *random.Stream) *config.Strike {
		a, b, ok := m.pair(s)
		if !ok {
			return nil
		}
		if kind == config.StrikeOneWay && s.IntN(2) == 0 {
			a, b = b, a
		}
		return &config.Strike{Kind: kind, Node: a.ID, Peer: b.ID}
	}
}

// link strikes the link from a to b, or of a and b.
func (m *Nemesis) link(kind string, a, b *world.Node) func() {
	switch kind {
	case config.StrikeCut:
		m.w.CutBoth(a.ID, b.ID)
		return func() { m.w.HealBoth(a.ID, b.ID) }
	case config.StrikeOneWay:
		m.w.CutOneWay(a.ID, b.ID)
		return func() { m.w.HealOneWay(a.ID, b.ID) }
	case config.StrikeHold:
		m.w.Network("hold", a.ID, b.ID)
		m.w.Net.Hold(a.ID, b.ID)
		return func() {
			m.w.Network("release", a.ID, b.ID)
			m.w.Net.Release(a.ID, b.ID)
		}
	case config.StrikeSlowLink:
		m.w.SlowLink(a.ID, b.ID)
		m.w.SlowLink(b.ID, a.ID)
		return func() { m.w.HealBoth(a.ID, b.ID) }
	}
	m.w.Network("reset", a.ID, b.ID)
	m.w.Net.Reset(a.ID, b.ID)
	return nil
}

func (m *Nemesis) isolate(n *world.Node) func() {
	for _, p := range m.w.IDs {
		if p != n.ID {
			m.w.CutBoth(n.ID, p)
		}
	}
	return func() {
		for _, p := range m.w.IDs {
			if p != n.ID {
				m.w.HealBoth(n.ID, p)
			}
		}
	}
}

// Bridge leaves two halves of the cluster that hear each other only through a node.
func Bridge(w *world.World, n *world.Node) func() {
	var halves [2][]model.NodeID
	for i, p := range slices.DeleteFunc(slices.Clone(w.IDs), func(p model.NodeID) bool { return p == n.ID }) {
		halves[i%2] = append(halves[i%2], p)
	}
	between := func(do func(a, b model.NodeID)) {
		for _, a := range halves[0] {
			for _, b := range halves[1] {
				do(a, b)
			}
		}
	}
	between(w.CutBoth)
	return func() { between(w.HealBoth) }
}

// RestartInTurn stops and starts the nodes one after the other, as an upgrade does:
// each when the one before is back and every group has its replicas.
func RestartInTurn(w *world.World, i int, stopped func() bool) {
	switch {
	case stopped():
	case i == len(w.Nodes):
		w.Probe("every node restarted in turn")
	case w.Nodes[i].Harm.Retired:
		RestartInTurn(w, i+1, stopped)
	case w.Unsettled() != "":
		w.Loop.After(100*time.Millisecond, func() { RestartInTurn(w, i, stopped) })
	default:
		w.Nodes[i].Stop(func() {
			w.Nodes[i].StartIn(200 * time.Millisecond)
			w.Loop.After(300*time.Millisecond, func() { RestartInTurn(w, i+1, stopped) })
		})
	}
}

func (m *Nemesis) slowDisk(n *world.Node) func() {
	n.Slow = true
	m.w.Fault(n.ID, world.KindNetwork, "disk is slow")
	return func() { n.Slow = false }
}

func (m *Nemesis) drawJump(s *random.Stream) *config.Strike {
	n, by := m.jumper(s), s.Between(-m.w.Opts.Faults.MaxJump, m.w.Opts.Faults.MaxJump)
	return &config.Strike{Kind: config.StrikeJump, Node: n.ID, By: by}
}

// jumper picks a node whose wall clock may be wrong.
func (m *Nemesis) jumper(s *random.Stream) *world.Node {
	n := m.target(s)
	if most := m.w.Opts.Faults.Jumpers; most > 0 {
		n = m.w.Nodes[n.Index%most]
	}
	return n
}

func (m *Nemesis) drawFreeze(s *random.Stream) *config.Strike {
	return &config.Strike{Kind: config.StrikeFreeze, Node: m.jumper(s).ID}
}

// Freeze stops a wall clock and returns what sets it right.
func Freeze(w *world.World, n *world.Node) func() {
	n.FreezeClock()
	w.Fault(n.ID, world.KindClock, "wall clock frozen")
	return func() {
		n.Clock.Thaw(w.Loop.Now)
		w.Fault(n.ID, world.KindClock, "wall clock corrected")
	}
}

func (m *Nemesis) jump(n *world.Node, by time.Duration) {
	n.JumpClock(by)
	m.w.Trace.Note(m.w.Loop.Now, n.Index, world.KindClock, uint64(by))
	m.w.Fault(n.ID, world.KindClock, "wall clock jumps by %v", by)
}
