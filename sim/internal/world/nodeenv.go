package world

import (
	"cmp"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// farAway is the time beyond which a wake is not scheduled: no run lasts that long.
const farAway = 10 * time.Hour

// Node is one node: the host, its clocks, its disk, and the lanes between
// them. It implements node.Env. Invariant: nothing scheduled for one boot runs
// in another, and nothing runs while the process is paused.
type Node struct {
	World *World
	Index int
	ID    model.NodeID
	Clock Clock
	Disk  *simdisk.Disk
	fs    disk.FS // of this boot
	// Engine is the journal's, of the latest boot.
	Engine record.Engine
	Host   *node.Host
	rand   *random.Stream // of this node's boots

	touched []model.GroupID // since the invariants were last checked

	Release        compat.Version   // the highest cluster version that the next start supports
	newestRelease  compat.Version   // the highest Release before the cluster existed
	durableVersion compat.Directory // as last read from the disk in this boot
	promisedAtStop promises
	catalogRecords catalogRecords // as of the last audit

	// book is whose address this boot was told: to others it cannot send.
	book addresses

	Boot     uint64 // raised by start and crash
	starts   int
	Up       bool
	Paused   bool
	deferred []func() // what came in while paused
	Slow     bool     // a slow disk; see DiskSlowdown
	Stalled  bool     // the journal completes nothing
	waiting  func()   // the write that the stall holds back
	Harm     Harm

	SentPackets, SentBytes, SentRaftMessages int

	crashing  bool // the last writes of a crash are running
	computing bool // work of the compute lane is running

	cpu       processor
	journal   journalLane
	lanes     map[node.Lane]*lane
	wake      wake
	delays    map[node.Lane]*Delay
	nextDelay *Delay              // for the work that is running
	sendDelay *Delay              // for the packet or response that is being sent
	pending   map[uint64]*request // client requests under way here

	freeTasks []*task
}

// journalLane gathers steps' work while a sync is under way.
type journalLane struct {
	queue []*node.JournalWork // waiting
	doing []*node.JournalWork // being written
	then  time.Duration       // when the last continuation runs: they keep their order
}

// lane is a FIFO of work; last is when the latest work ends.
type lane struct {
	last time.Duration
}

// wake is the host's timer: one live event at armed, moved on if it comes early.
type wake struct {
	want  model.Mono
	armed time.Duration
	on    bool
}

func newNode(w *World, index int, c Clock) *Node {
	n := &Node{World: w, Index: index, ID: w.IDs[index], Clock: c}
	n.rand = w.Stream("node " + string(n.ID))
	n.Disk = simdisk.New()
	n.drawCapacity()
	n.Release = cmp.Or(w.Opts.Operator.Upgrade.From, compat.Latest())
	return n
}

// live wraps what is to run on the node's thread in this boot: dropped after a
// crash, put off while paused.
func (n *Node) live(run func()) func() {
	boot := n.Boot
	return func() { n.runInBoot(boot, run) }
}

func (n *Node) runInBoot(boot uint64, run func()) {
	switch {
	case n.Boot != boot || !n.Up || n.Harm.stopping:
	case n.Paused:
		n.deferred = append(n.deferred, run)
	case n.cpu.queues():
		n.enqueue(run)
	default:
		run()
	}
}

// enter runs one step of the host and judges what it did.
func (n *Node) enter(k Kind, content uint64, run func()) {
	n.World.Trace.Note(n.World.Loop.Now, n.Index, k, content)
	run()
	if n.Up {
		n.World.Invariants.after(n)
	}
}

// Start opens the data folder and starts the host.
func (n *Node) Start() {
	if n.Harm.Retired {
		return // removed for good, by whoever it was to be started again
	}
	w := n.World
	w.observeReleases()
	n.Boot++
	n.starts++
	n.Up, n.Paused, n.deferred = true, false, nil
	n.Stalled, n.waiting, n.Harm.stopping = false, nil, false
	n.cpu = processor{}
	n.journal, n.lanes, n.wake = journalLane{}, map[node.Lane]*lane{}, wake{}
	n.pending, n.delays, n.nextDelay = map[uint64]*request{}, map[node.Lane]*Delay{}, nil
	n.Disk.Observe(n.reportDisk)
	n.Disk.OnDiscard(n.samplePowerLoss)
	n.Disk.OnChange(n.traceDiskChange)
	w.countSkippedTime()
	w.clockFaults.started(n)
	n.Clock.boot(w.Loop.Now, model.Mono(n.rand.Int64N(int64(time.Hour))))
	n.Disk.SetCapacity(n.Harm.Capacity)
	n.fs, n.durableVersion = n.Disk.FS(), compat.Directory{}
	n.closeEngine()
	n.Engine = n.World.NewEngine(n.fs)
	host, err := node.Open(n.customize(n.config()))
	w.Trace.Note(w.Loop.Now, n.Index, kindStart, n.Boot)
	if err != nil {
		n.Up = false
		n.notStarted(err)
		return
	}
	w.Fault(n.ID, kindStart, "boot %d", n.Boot)
	n.Host = host
	w.Invariants.started(n)
	n.enter(kindStart, n.Boot, func() { host.Start(n) })
	n.WatchDisk()
	n.discoverPeers()
	n.wipeUnrecognizedCopies()
}

func (n *Node) config() node.Config {
	o := &n.World.Opts
	cfg := core.Config{Self: n.ID, Seed: n.rand.Uint64(), Timing: o.Timing, Limits: o.Limits,
		Coordinators: o.Coordinators, Choice: n.World.choose, Placement: n.placement(),
		MaxVersion: n.Release, Unpack: n.unpack, Pack: n.pack, Workers: computeWorkers, Probe: n.passes,
		ObserveRead: n.readArrives}
	cfg.Peers, cfg.Join, cfg.AwaitCluster = n.configurePeers(), n.usesJoin(), true
	return node.Config{Core: cfg, FS: n.fs, Journal: n.Engine, ObjectStore: n.World.Objects.forNode(),
		NewDisk: model.DiskID(n.rand.Uint64() | 1), Random: n.Boot, Notice: n.notice, ReserveBytes: n.reserveBytes(),
		Peer:    func(p model.Node) { n.book.learned[p.ID] = p.Address },
		Touched: func(groups []model.GroupID) { n.touched = append(n.touched, groups...) }}
}

// passes counts a point that the core passes.
func (n *Node) passes(p probe.Point) {
	n.World.Probe(string(p))
	if p == probe.UpgradeFinalizing {
		n.checkFinalization()
	}
	n.report(ClassStep, string(p), "", nil)
}

// notice takes what the node would log.
func (n *Node) notice(text string) { n.World.Fault(n.ID, KindNotice, "%s", withGroupNames(n, text)) }

// Crash stops the process: what is not synced is at the mercy of keep.
func (n *Node) Crash(keep config.Unsynced) {
	if !n.Up {
		return
	}
	w := n.World
	w.Trace.Note(w.Loop.Now, n.Index, kindCrash, n.Boot)
	w.Fault(n.ID, kindCrash, "unsynced=%s", keep)
	n.World.Invariants.stopped(n)
	n.promisedAtStop = n.promises()
	if c := n.Host.Shard().Catalog(); c != nil && (w.stoppedCatalog == nil || c.Version() > w.stoppedCatalog.Version()) {
		w.stoppedCatalog = c
	}
	w.Probe("crash, unsynced=" + string(keep))
	if n.Host.Shard().Load().Checkpoints > 0 {
		w.Probe("crash after a checkpoint of this boot")
	}
	if len(n.journal.doing) > 0 {
		w.Probe("crash during a journal write")
	}
	n.dying(keep)
	n.Up, n.Paused, n.deferred = false, false, nil
	n.Boot++
	n.Host = nil
	w.Net.NodeDown(n.ID, w.IDs)
	n.failPending()
}

// Stop ends the process as an operator does: it hands over what it leads, and all that it
// wrote is kept. then runs once it is down, also if something else was faster.
func (n *Node) Stop(then func()) {
	w, boot, until := n.World, n.Boot, n.World.Loop.Now+core.HandOverTime
	n.live(func() { n.enter(kindStop, n.Boot, func() { n.Host.Step(core.Stopping{}) }) })()
	var look func()
	look = func() {
		switch {
		case !n.Up || n.Boot != boot:
			then()
		case !n.Paused && n.Host.Shard().Tier().AwaitsBackup && w.Loop.Now < until+core.FinalBackupTime:
			w.Loop.After(5*time.Millisecond, look)
		case !n.Paused && n.Host.Shard().HandedOver():
			w.Probe("handed over before a stop")
			n.Crash(config.KeepUnsynced)
			then()
		case w.Loop.Now >= until:
			n.Crash(config.KeepUnsynced)
			then()
		default:
			w.Loop.After(5*time.Millisecond, look)
		}
	}
	look()
}

// Pause stalls the process; resume lets it take up what came meanwhile.
func (n *Node) Pause() {
	if n.Up && !n.Paused {
		n.Paused = true
		n.World.Trace.Note(n.World.Loop.Now, n.Index, kindPause, 0)
		n.World.Fault(n.ID, kindPause, "")
	}
}

func (n *Node) Resume() {
	if !n.Up || !n.Paused {
		return
	}
	n.Paused = false
	n.World.Trace.Note(n.World.Loop.Now, n.Index, kindResume, uint64(len(n.deferred)))
	n.World.Fault(n.ID, kindResume, "%d events waited", len(n.deferred))
	if len(n.cpu.queue) > 0 {
		n.scheduleServe(n.World.Loop.Now)
	}
	runs := n.deferred
	n.deferred = nil
	for _, run := range runs {
		n.World.Loop.After(0, n.live(run))
	}
}

func (n *Node) packet(from model.NodeID, data []byte) {
	switch {
	case !n.Up || n.Harm.stopping:
	case n.Paused:
		n.deferred = append(n.deferred, func() { n.take(from, data) })
	case n.cpu.queues():
		n.enqueue(func() {
			heads, _ := n.World.Invariants.skim.Packet(data) // a damaged packet has none
			n.cpu.cost += time.Duration(len(heads)) * raftMessageCost
			n.take(from, data)
		})
	default:
		n.take(from, data)
	}
}

// take hands a packet to the host. It is enter without what that allocates: most
// events are packets.
func (n *Node) take(from model.NodeID, data []byte) {
	n.World.Trace.Note(n.World.Loop.Now, n.Index, kindPacket, digestPacket(from, data))
	n.Host.Step(core.Packet{From: from, Data: data})
	if n.Up {
		n.World.Invariants.after(n)
	}
}

func (n *Node) peerDown(peer model.NodeID) {
	n.live(func() {
		n.enter(kindPeerDown, xxhash.Sum64String(string(peer)), func() { n.Host.Step(core.PeerDown{Peer: peer}) })
	})()
}

// Now implements node.Env.
func (n *Node) Now() model.Instant { return n.Clock.at(n.World.Loop.Now) }

// Send implements node.Env.
func (n *Node) Send(to model.NodeID, parts [][]byte) { n.send(to, parts, n.World.Net.Send) }

// SendControl implements node.ControlSender.
func (n *Node) SendControl(to model.NodeID, parts [][]byte) {
	n.send(to, parts, n.World.Net.SendControl)
}

// SendHeartbeat implements node.HeartbeatSender.
func (n *Node) SendHeartbeat(to model.NodeID, parts [][]byte) {
	n.send(to, parts, n.World.Net.SendHeartbeat)
}

func (n *Node) send(to model.NodeID, parts [][]byte, transmit func(from, to model.NodeID, data []byte)) {
	packet := wire.Pieces(parts).Join()
	n.World.Trace.Note(n.World.Loop.Now, n.Index, kindSend, digestPacket(to, packet))
	n.SentPackets, n.SentBytes = n.SentPackets+1, n.SentBytes+len(packet)
	lost := false
	if v := n.World.Invariants; !n.Harm.Unchecked {
		heads := v.sending(n, to, packet)
		n.SentRaftMessages += len(heads)
		n.cpu.cost += time.Duration(len(heads)) * raftMessageCost
		lost = n.World.Tap != nil && n.reportPacket(n.World.Node(to), heads, v.skim.Calls())
	}
	switch d := n.takeSendDelay(); {
	case lost || !n.canDial(to) || n.Harm.stopping || n.refusedAsForeign(n.World.Node(to)):
	case d != nil:
		d.add(n, func() { transmit(n.ID, to, packet) })
	default:
		transmit(n.ID, to, packet)
	}
}

// Wake implements node.Env. An armed event that comes too early moves itself on.
func (n *Node) Wake(at model.Mono) {
	n.wake.want = at
	n.arm()
}

func (n *Node) arm() {
	if n.wake.want.Sub(n.Now().Mono) > farAway {
		return
	}
	t := max(n.Clock.until(n.wake.want), n.World.Loop.Now)
	if n.wake.on && n.wake.armed <= t {
		return
	}
	n.wake.on, n.wake.armed = true, t
	n.schedule((*Node).timerFired, taskArgs{at: t})
}

func (n *Node) timerFired(t taskArgs) {
	if t.at != n.wake.armed {
		return // an earlier one was armed after this
	}
	n.wake.on = false
	if n.Now().Mono < n.wake.want {
		n.arm()
		return
	}
	n.wake.want = model.Never
	n.enter(kindTick, 0, func() { n.Host.Step(core.Tick{Behind: n.cpu.waited}) })
}

// RunJournal implements node.Env: one sync serves all that gathered meanwhile.
func (n *Node) RunJournal(work *node.JournalWork) {
	n.journal.queue = append(n.journal.queue, work)
	if len(n.journal.doing) == 0 {
		n.writeJournal()
	}
}

func (n *Node) writeJournal() {
	j := &n.journal
	j.doing, j.queue = j.queue, j.doing[:0]
	o := &n.World.Opts.Disk
	d, stalled := n.World.Disks.Near(o.MinSync, o.MaxSync), n.World.Disks.Hit(o.Stall)
	if stalled {
		d += o.StallFor
	}
	n.schedule(func(n *Node, _ taskArgs) { n.journalWritten() },
		taskArgs{at: n.World.Loop.Now + n.slowed(d), io: true})
}

// journalWritten completes the write under way and begins the next.
func (n *Node) journalWritten() {
	j := &n.journal
	if n.Stalled {
		n.waiting = n.live(n.journalWritten)
		return
	}
	then := n.Host.DoJournal(j.doing)
	j.doing = j.doing[:0]
	n.complete(journalKey, kindJournal, then)
	if len(j.queue) > 0 {
		n.writeJournal()
	}
}

// Unstall lets a stalled journal go on.
func (n *Node) Unstall() {
	n.Stalled = false
	if waiting := n.waiting; waiting != nil {
		n.waiting = nil
		waiting()
	}
}

// continueLater runs a continuation on the node's thread after the small delay
// of a hand-over; a crash may fall in between. Journal continuations keep order.
func (n *Node) continueLater(k Kind, then func()) {
	t := n.World.Loop.Now + n.World.Disks.Between(0, 50*time.Microsecond)
	if k == kindJournal {
		t = max(t, n.journal.then)
		n.journal.then = t
	}
	n.schedule(func(n *Node, t taskArgs) { n.enter(t.kind, 0, t.then) }, taskArgs{at: t, kind: k, then: then})
}

// DiskSlowdown is how many times as long the work of a slow disk takes.
const DiskSlowdown = 10

func (n *Node) slowed(d time.Duration) time.Duration {
	if n.Slow {
		return DiskSlowdown * d
	}
	return d
}

// Run implements node.Env: segments FIFO per group, checkpoints FIFO, reads as
// they come.
func (n *Node) Run(name node.Lane, work node.Work) {
	if name.Kind == node.LaneObject {
		n.World.Objects.request(n, work)
		return
	}
	o := &n.World.Opts.Disk
	d := n.slowed(n.World.Disks.Near(o.MinWrite, o.MaxWrite))
	at := n.World.Loop.Now + d
	if name.Kind == node.LaneCheckpoint {
		at += n.slowed(n.World.Disks.Near(o.MinSync, o.MaxSync))
	}
	// Unlike a Delay, a stall comes before the work has any effect, so the other lanes overtake it.
	stall := o.Stall
	if name.Kind == node.LaneSync {
		stall = o.SyncStall
		work = n.besideAppends(work)
	}
	if name.Kind != node.LaneCompute && n.World.stalls.Hit(stall) {
		at += o.StallFor
	}
	if name.Kind != node.LaneRead && name.Kind != node.LaneCompute {
		l := n.lanes[name]
		if l == nil {
			l = &lane{}
			n.lanes[name] = l
		}
		at = max(l.last, at)
		l.last = at
	}
	n.schedule((*Node).doWork, taskArgs{at: at, lane: name, work: work, io: true})
}

// besideAppends makes a sync leave out what other lanes write while it runs.
func (n *Node) besideAppends(sync node.Work) node.Work {
	finish := n.Disk.BeginSync()
	return func() (then func()) {
		finish(func() { then = sync() })
		return then
	}
}

func (n *Node) doWork(t taskArgs) {
	n.computing = t.lane.Kind == node.LaneCompute
	then := t.work()
	if n.computing = false; t.lane.Kind == node.LaneCompute {
		n.report(ClassCompute, "job", "", nil)
	}
	n.complete(t.lane, kindLane, then)
	if t.lane.Kind == node.LaneCheckpoint {
		n.replayLater()
	}
}

// Reply implements node.Env.
func (n *Node) Reply(id uint64, result call.ClientResult, err *model.Error) {
	switch r := n.pending[id]; {
	case !n.Up || n.Harm.stopping:
	case r == nil:
		n.World.Violate("one response per request", "%s responds to request %d, which has ended", n.ID, id)
	default:
		delete(n.pending, id)
		// A response also counts if it is lost, or if its client has given up.
		n.World.Trace.Note(n.World.Loop.Now, n.Index, kindResponse, digestResult(result, err))
		if fate, d := n.reportClient(ClassReply, r.call), n.takeSendDelay(); fate == simdisk.Proceed {
			r.reply(result, err, d)
		}
	}
}
