package core

import (
	"container/heap"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/gateway"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/boots"
	"github.com/tapedeck/tapedeck/core/internal/catchup"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/kafkaleader"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/recovery"
	"github.com/tapedeck/tapedeck/core/internal/stall"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Shard is the single-threaded machine; see doc.go for the contract.
type Shard struct {
	compactions int // that are running
	partlyRead  nodelimit.PartlyRead
	scheduling  nodelimit.Scheduling
	watermarks  watch.Table
	watchServer *watch.Server

	kafkaLeaders *kafkaleader.Recorder
	recovery     *recovery.Service

	env
	self model.Incarnation
	rng  uint64

	founding *meta.Founding // nil: this folder is not part of a cluster yet
	foundSeq uint64         // journal sequence of the founding, while under way
	backs    uint64         // the cluster this node would found with all its peers; 0: some are missing
	meta     *meta.Machine
	version  uint64 // catalog version last looked at
	seen     uint64 // newest catalog version that replicas were created or dropped by
	inner    uint64 // requests this shard has made of its own gateway

	catalogWasBehind bool // followGroups skipped a change, so the next one follows all groups

	groupAsks map[uint64]groupAsk // those made for groups here, by request
	askDone   []groupAsk          // answered ones, on their way back

	members []*member              // by group id
	leaving map[model.GroupID]bool // partitions dropped here, not yet durably
	byGroup map[model.GroupID]*member
	dirty   []*member
	dirtied []*member // where dirty begins again
	alarms  alarms
	// heard: whatever arrived until then has been taken up. Groups' clocks run by it.
	heard      model.Mono
	elections  nodelimit.Campaigns[*member]
	beatAt     model.Mono // Never until the node is in a cluster
	leaders    leaders
	heartbeats heartbeats
	handOvers  int // to preferred leaders, in this beat

	peers   peerSet
	in      wire.Codec // the packet being read; kept for its room
	helloAt model.Mono
	// When meta is told that this node serves elsewhere than the catalog says.
	announceAt model.Mono
	// joiningUntil is how long a node that has just joined ignores notices of its removal.
	joiningUntil model.Mono

	floorWait  *floorWait // nil unless the start is held back
	upgrade    upgrade.State
	finalizeAt model.Mono // the earliest next proposal of SetClusterVersion

	gate    *gateway.Gateway
	work    *work.Queue
	tiering tiering
	answers []answer
	calls   callTable

	placement placement
	catchUp   *catchup.Tracker
	clock     wallClock

	lives   boots.Lives
	livesAt model.Mono // when they go to the journal
	refused string     // why this folder must not be used any more; "": it may

	journal      journalState
	checkpointer checkpointer
	reader       segmentReader
	copier       copier
	recent       nodelimit.Cache
	space        diskspace.Budget
	diskLow      bool // as last logged
	fitness      fitness
	stopping     bool // for good, soon
	behind       bool // with writing segments

	onlyBulkBehind bool // see SegmentsBehind

	woken   model.Mono // last Wake emitted
	touched []model.GroupID
}

// env is what the shard shares with its parts: its settings, and the time and effects of the step.
type env struct {
	cfg     Config
	now     model.Instant
	started model.Mono
	effects []Effect
}

func (e *env) emit(effect Effect) { e.effects = append(e.effects, effect) }

func (e *env) log(level NoteLevel, format string, args ...any) {
	e.emit(Note{Text: fmt.Sprintf(format, args...), Level: level})
}

func (e *env) info(format string, args ...any)     { e.log(NoteInfo, format, args...) }
func (e *env) note(format string, args ...any)     { e.log(NoteWarn, format, args...) }
func (e *env) logError(format string, args ...any) { e.log(NoteError, format, args...) }

// answer is a group's answer on its way to this node's own gateway.
type answer struct {
	ask  uint64
	from model.NodeID
	resp call.Response
	err  *model.Error
}

// New makes a shard that waits for its Start event.
func New(cfg Config) *Shard {
	cfg = cfg.WithDefaults()
	s := &Shard{env: env{cfg: cfg}, rng: cfg.Seed, byGroup: map[model.GroupID]*member{}, beatAt: model.Never,
		helloAt: model.Never, announceAt: model.Never, livesAt: model.Never,
		groupAsks: map[uint64]groupAsk{}, leaving: map[model.GroupID]bool{}}
	e := &s.env
	s.clock.env, s.clock.peers = e, &s.peers
	s.peers = peerSet{env: e, local: s, heartbeats: &s.heartbeats, tellAt: model.Never}
	s.heartbeats = heartbeats{env: e, s: s, checkAt: model.Never}
	s.leaders.s = s
	s.journal = journalState{env: e, space: &s.space, upgrade: &s.upgrade,
		markAt: model.Never, disk: stall.Disk{At: model.Never, BusyBytes: cfg.Limits.InflightBytes}}
	s.checkpointer = checkpointer{env: e, s: s, dueAt: model.Never}
	s.calls = callTable{env: e, s: s, refs: map[group.Ref]origin{}, asked: map[askKey]group.Ref{}}
	s.reader = segmentReader{env: e, s: s, reads: map[uint64]storedRead{}, dueAt: model.Never}
	s.copier = copier{env: e, s: s, asks: map[uint64]*member{}, syncs: map[uint64]*member{}}
	s.watchServer = watch.NewServer(gateHost{s}, &s.watermarks, cfg.Probe)
	s.peers.watches = s.watchServer
	s.gate = gateway.New(gateway.Config{TryTimeout: cfg.Timing.TryTimeout, LeaderWait: cfg.Timing.LeaderWait,
		MaxRequests: cfg.Limits.Requests, Choice: cfg.Choice, Probe: cfg.Probe, Unpack: cfg.Unpack,
		ReadBytes: (cfg.Limits.StepBytes + 1) / 2, AppendWindowBytes: cfg.Limits.AppendWindowBytes,
		ObjectStore: cfg.ObjectStore, MaxRedrives: cfg.Limits.BackgroundReads}, gateHost{s})
	s.scheduling.Windows.Limit = cfg.Limits.NodeScheduleBytes
	s.scheduling.Reads.Limit = cfg.Limits.BackgroundReads
	s.scheduling.Transfers.Limit = cfg.Limits.TransferBytes
	s.space = diskspace.New(cfg.Limits.FreeLow, cfg.Limits.FreeHigh)
	s.tiering = newTiering(s)
	s.placement = newPlacement(s)
	s.kafkaLeaders = kafkaleader.NewRecorder(kafkaLeaderHost{gateHost{s}})
	s.catchUp = catchup.New(catchUpHost{kafkaLeaderHost{gateHost{s}}})
	s.recovery = recovery.New(recoveryHost{gateHost{s}})
	s.work = work.NewQueue(cfg.Workers, cfg.Limits.StepBytes, func(id uint64, run func()) { s.emit(Compute{id, run}) })
	s.work.TakeTurn = cfg.TakeTurn
	s.partlyRead.Limit = nodelimit.PartlyReadBytes(cfg.Limits.RecentBytes)
	for _, n := range cfg.Peers {
		if n.ID != cfg.Self {
			s.peers.all = append(s.peers.all, &peer{node: n})
		}
	}
	slices.SortFunc(s.peers.all, func(a, b *peer) int { return compare(a.node.ID, b.node.ID) })
	return s
}

func compare[T ~string](a, b T) int { return strings.Compare(string(a), string(b)) }

// Step takes one event up at the given instant and returns what it asks of the
// host, in order. The returned slice is valid until the next step.
func (s *Shard) Step(now model.Instant, ev Event) []Effect {
	s.now = now
	clear(s.effects)
	s.effects = s.effects[:0]
	s.touched = s.touched[:0]
	s.work.BeginStep()
	if s.refused != "" {
		return nil
	}
	if s.floorWait != nil {
		return s.stepBelowFloor(ev)
	}
	s.clock.watch()
	switch ev := ev.(type) {
	case Start:
		rec := ev.Recovered.loaded(&s.cfg)
		s.floorWait = newFloorWait(s, rec)
		if s.floorWait != nil {
			return s.stepBelowFloor(Tick{})
		}
		s.start(rec)
	case Tick:
		s.heard = now.Mono.Add(-ev.Behind)
	case Packet:
		s.packet(ev.From, ev.Data)
	case VerifiedPacket:
		s.verifiedPacket(ev.From, ev.Data)
	case PeerFound:
		s.peerFound(ev.Node)
	case PeerDown:
		s.peerDown(ev.Peer)
	case PeerResponds:
		s.peers.responds(ev)
	case JournalDone:
		s.journal.done(ev.Upto)
	case SegmentDone:
		s.copier.segmentDone(ev)
	case CheckpointDone:
		if s.checkpointer.done(ev) {
			s.makeRoom()
		}
	case SegmentsBehind:
		s.behind, s.onlyBulkBehind = ev.Behind, ev.OnlyBulk
	case Stopping:
		s.stop()
	case KeysReleased:
		s.kafkaLeaders.HandOver(ev.Leaders)
	case DiskSpace:
		s.diskSpace(ev)
	case Claimed:
		s.claimed(ev)
	case ReadDone:
		s.reader.readDone(&ev)
	case RepairDone:
		s.reader.repairDone(&ev)
	case SegmentDamaged:
		if m := s.byGroup[ev.Group]; m != nil {
			s.reader.noteDamage(m, &ev.Damage)
		}
	case ComputeDone:
		s.work.Finish(ev.ID)
	case ObjectDone:
		s.tiering.service.Done(ev.ID, ev.Result, ev.Err)
	case Request:
		s.gate.Request(ev.ID, ev.Call, ev.Deadline)
	case Cancel:
		s.gate.Cancel(ev.ID)
	default:
		panic("an event is unknown to the core") // naming it would put every event on the heap
	}
	return s.endStep()
}

// stepBelowFloor is Step while the start is held back.
func (s *Shard) stepBelowFloor(ev Event) []Effect {
	w := s.floorWait
	if isOver := w.step(ev); !isOver {
		return s.effects
	}
	s.floorWait = nil
	s.clock.watch()
	s.start(&w.recovered)
	return s.endStep()
}

// endStep does the work that an event has made due, and returns the step's effects.
func (s *Shard) endStep() []Effect {
	if s.refused == "" {
		s.tick()
		s.settle()
	}
	if s.refused != "" {
		// Nothing that this folder would say or promise counts any more.
		return append(s.effects[:0], Note{s.refused, NoteError}, Refuse{s.refused})
	}
	s.recent.Evict(s.cfg.Limits.RecentBytes, s.cfg.Probe)
	s.checkpointer.run()
	s.peers.flush()
	s.wake()
	return s.effects
}

// settle drains groups, catalog and answers until nothing is left to do. Each
// answer and each proposal is finite work, so it ends.
func (s *Shard) settle() {
	for {
		switch {
		case len(s.dirty) > 0:
			m := takeNext(&s.dirty, s.cfg.Choice.Rare(choice.GroupsReversed))
			m.dirty = false
			if m.gone {
				continue
			}
			m.r.Drain()
			m.r.UpdateClaims(&s.heartbeats.claims)
			s.leaders.wake(m)
			m.settleReset()
			m.incoming.dropIgnored(m)
			if s.stopping {
				s.bequeath(m)
			}
			s.recent.Recount(&m.recent)
			m.publishBounds()
			s.touched = append(s.touched, m.id)
			s.plan(m)
		case s.campaign():
		case s.catalogMoved():
		case len(s.askDone) > 0:
			a := s.askDone[0]
			s.askDone = s.askDone[1:]
			a.done(s)
		case len(s.answers) > 0:
			a := takeNext(&s.answers, s.cfg.Choice.Rare(choice.AnswersReversed))
			s.gate.Answer(a.ask, a.from, a.resp, a.err)
		case s.watermarks.Wake():
		default:
			s.dirty, s.askDone = s.dirtied[:0], nil
			return
		}
	}
}

// campaign begins the next campaign if there may be one more.
func (s *Shard) campaign() bool {
	m, ok := s.elections.Next(func(m *member) bool { return m.gone || !m.r.Campaigns() })
	if !ok {
		return false
	}
	if m.runs = false; !m.gone && m.r.Campaign() && s.peers.mostAreThere(m) {
		s.elections.Running = append(s.elections.Running, m)
	}
	s.plan(m)
	return true
}

// takeNext takes the first of a list, or the last: their order promises nothing.
func takeNext[T any](list *[]T, last bool) T {
	var none T                               // nothing taken is kept alive by its place
	if n := len(*list) - 1; last || n == 0 { // an emptied list keeps its capacity
		v := (*list)[n]
		(*list)[n] = none
		*list = (*list)[:n]
		return v
	}
	v := (*list)[0]
	(*list)[0] = none
	*list = (*list)[1:]
	return v
}

// catalogMoved follows meta: groups to create and drop here, then everyone who
// waits for news.
func (s *Shard) catalogMoved() bool {
	if s.meta == nil || s.meta.Catalog().Version() == s.version {
		return false
	}
	s.version = s.meta.Catalog().Version()
	s.followDiff(s.meta.TakeDiff())
	recoveryHost{gateHost{s}}.followCatalog()
	s.gate.CatalogChanged()
	return true
}

// tick carries out everything whose moment has come.
func (s *Shard) tick() {
	s.visitTimers(&timerVisitor{doesWork: true, now: s.now.Mono})
}

func (s *Shard) tickHeartbeats() {
	if s.heard >= min(s.beatAt, s.heartbeats.checkAt) {
		s.heartbeats.check()
	}
	if s.heard >= s.beatAt {
		s.beat()
	} else if s.beatAt != model.Never && s.heartbeats.isOverdue() {
		s.heartbeats.send()
	}
}

// tickAlarms ticks the members whose alarm is due.
func (s *Shard) tickAlarms() {
	now := s.now.Mono
	for len(s.alarms) > 0 && s.alarms[0].at <= s.heard {
		a := heap.Pop(&s.alarms).(alarm)
		m := a.member
		if m.gone || m.alarm != a.at {
			continue
		}
		m.alarm = model.Never
		if m.r.Tick(s.heard, s.heartbeats.leaderHeard(m)) && !m.runs {
			m.runs, s.elections.Waiting = true, append(s.elections.Waiting, m)
		}
		s.giveUpStranded(m)
		if now >= m.wakeAt {
			m.wakeAt = model.Never
			m.machine.Tick(m)
			s.touch(m)
		}
		if m.copying != nil && now >= m.copying.retryAt {
			s.cfg.Probe.Hit(probe.CopyTriedAgain)
			s.copier.copyMore(m)
		}
		s.plan(m)
	}
}

// nextAlarm returns the earliest alarm of a member, and discards the outdated ones before it.
func (s *Shard) nextAlarm() model.Mono {
	for len(s.alarms) > 0 && (s.alarms[0].member.gone || s.alarms[0].member.alarm != s.alarms[0].at) {
		heap.Pop(&s.alarms) // overtaken by a later plan
	}
	if len(s.alarms) == 0 {
		return model.Never
	}
	return s.alarms[0].at
}

func (s *Shard) advanceReadWindows() {
	for _, p := range s.peers.all {
		s.calls.advanceReadWindow(p)
	}
}

// beat sends the node's heartbeats and ticks its leaders. A node that is late beats once for all the intervals that
// have passed, and again only when it has read what was answered.
func (s *Shard) beat() {
	intervals := 1 + int(s.now.Mono.Sub(s.beatAt)/s.cfg.Timing.Heartbeat)
	s.beatAt = s.now.Mono.Add(s.cfg.Timing.Heartbeat)
	s.handOvers = 0
	s.heartbeats.checkLinks()
	s.heartbeats.send()
	s.clock.compare()
	s.leaders.beat(intervals)
}

// handOver hands leadership to any replica.
func (s *Shard) handOver(m *member) {
	rs := m.r.Group().Replicas
	m.r.TransferTo(rs[s.random()%uint64(len(rs))].ID)
}

// balanceAfter is how long a replica leads before it hands over to the preferred
// leader: long enough that a node that comes and goes does not drag leadership along.
const balanceAfter = 10 * time.Second

// maxHandOvers is how many groups do so in one beat: each costs an election, and a node
// that comes back may be the preferred leader of hundreds.
const maxHandOvers = 8

// balance hands leadership to the replica that placement prefers, once that is
// caught up and nothing is under way here.
func (s *Shard) balance(m *member) {
	preferred, after := s.preferred(m)
	if preferred == m.r.Self() {
		return
	}
	// A transfer between nodes that are behind with their work would only add to it.
	if node, _ := m.r.NodeOf(uint64(preferred)); s.peers.isLate(node) && !s.diskLow {
		return
	}
	if s.handOvers < maxHandOvers && m.r.Leading() && s.now.Mono.Sub(max(m.r.LeadsSince(), m.balanced)) >= after {
		m.balanced = s.now.Mono
		if m.r.TransferTo(preferred) {
			s.handOvers++
		} else if m.id != model.MetaGroup && !m.retriesTransfer && s.placement.active() && m.r.InSync(preferred) {
			// A busy group always has proposals in flight. Let them finish, and retry at the next beat.
			m.r.PauseProposals()
			m.balanced, m.retriesTransfer = 0, true
			return
		}
		m.retriesTransfer = false
	}
}

// plan sets a member's alarm to the earliest of what it waits for.
func (s *Shard) plan(m *member) {
	if m.gone {
		return
	}
	at := min(s.heartbeats.electionDeadline(m), m.wakeAt)
	if m.copying != nil {
		at = min(at, m.copying.retryAt)
	}
	if at < m.alarm {
		m.alarm = at
		s.alarms = append(s.alarms, alarm{at, m})
		heap.Fix(&s.alarms, len(s.alarms)-1) // Push would allocate
	}
}

// wake asks for a Tick at the next moment that matters.
func (s *Shard) wake() {
	v := timerVisitor{earliest: model.Never}
	s.visitTimers(&v)
	at := v.earliest
	if at != s.woken || at <= s.now.Mono { // the timer for a moment that has come may have fired already
		s.woken = at
		s.emit(Wake{at})
	}
	if at <= s.now.Mono {
		s.woken = model.Never // it fires at once; the next step asks again
	}
}

func (s *Shard) touch(m *member) {
	if !m.dirty && !m.gone {
		m.dirty = true
		if s.dirty = append(s.dirty, m); cap(s.dirty) > cap(s.dirtied) {
			s.dirtied = s.dirty
		}
	}
}

// random is splitmix64 over the node's seed.
func (s *Shard) random() uint64 {
	s.rng += 0x9e3779b97f4a7c15
	z := s.rng
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// alarm is a moment at which a member wants to be looked at. A member has one
// that counts (member.alarm); others in the heap are overtaken.
type alarm struct {
	at     model.Mono
	member *member
}

type alarms []alarm

func (a alarms) Len() int { return len(a) }
func (a alarms) Less(i, j int) bool {
	return a[i].at < a[j].at || a[i].at == a[j].at && a[i].member.id < a[j].member.id
}
func (a alarms) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *alarms) Push(x any)   { *a = append(*a, x.(alarm)) }
func (a *alarms) Pop() any {
	last := (*a)[len(*a)-1]
	(*a)[len(*a)-1] = alarm{}
	*a = (*a)[:len(*a)-1]
	return last
}
