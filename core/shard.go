package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/gateway"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/diskspace"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/recovery"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/kafka/kafkaleader"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Shard is the single-threaded machine; see doc.go for the contract.
type Shard struct {
	compactions int // that are running
	partlyRead  nodelimit.PartlyRead
	scheduling  nodelimit.Scheduling
	ids         idBudget
	watermarks  watch.Table
	watchServer *watch.Server

	kafkaLeaders *kafkaleader.Recorder
	recovery     *recovery.Service

	env
	self model.Incarnation
	rng  uint64

	founding  *meta.Founding // nil: this folder is not part of a cluster yet
	meta      *meta.Machine
	bootstrap bootstrap
	follower  catalogFollower
	ownCalls  ownCalls

	members  []*member // by group id
	byGroup  map[model.GroupID]*member
	runQueue runQueue
	// heard: whatever arrived until then has been taken up. Groups' clocks run by it.
	heard      model.Mono
	beatAt     model.Mono // Never until the node is in a cluster
	leaders    leaders
	heartbeats heartbeats

	peers     peerSet
	in        wire.Codec // the packet being read; kept for its room
	handshake handshake

	floorWait *floorWait // nil unless the start is held back
	upgrader  upgrader

	gate    *gateway.Gateway
	work    *work.Queue
	tiering tiering
	calls   callTable

	placement placement
	catchUp   *catchUpTracker
	clock     wallClock

	fencing fencing
	refused string // why this folder must not be used any more; "": it may

	journal      journalState
	checkpointer checkpointer
	reader       segmentReader
	copier       copier
	recent       nodelimit.Cache
	disks        diskGuard
	fitness      fitness
	stopping     bool // for good, soon

	woken model.Mono // last Wake emitted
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

// New makes a shard that waits for its Start event.
func New(cfg Config) *Shard {
	cfg = cfg.WithDefaults()
	s := &Shard{env: env{cfg: cfg}, rng: cfg.Seed, byGroup: map[model.GroupID]*member{}, beatAt: model.Never}
	e := &s.env
	s.bootstrap = bootstrap{env: e, s: s}
	s.handshake = handshake{env: e, s: s, helloAt: model.Never, announceAt: model.Never}
	s.follower = catalogFollower{env: e, s: s, leaving: map[model.GroupID]bool{}}
	s.ownCalls = ownCalls{env: e, s: s, groupAsks: map[uint64]groupAsk{}}
	s.runQueue = runQueue{env: e, s: s}
	s.upgrader = upgrader{env: e, s: s}
	s.fencing = fencing{env: e, s: s, livesAt: model.Never}
	s.disks = diskGuard{env: e, s: s}
	s.clock.env, s.clock.peers = e, &s.peers
	s.peers = peerSet{env: e, local: s, heartbeats: &s.heartbeats, tellAt: model.Never}
	s.heartbeats = heartbeats{env: e, s: s, checkAt: model.Never}
	s.leaders = leaders{env: e, s: s}
	s.journal = journalState{env: e, space: &s.disks.space, upgrade: &s.upgrader.upgrade,
		markAt: model.Never, disk: diskStall{At: model.Never, BusyBytes: cfg.Limits.InflightBytes}}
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
	s.disks.space = diskspace.New(cfg.Limits.FreeLow, cfg.Limits.FreeHigh)
	s.tiering = newTiering(s)
	s.placement = newPlacement(s)
	s.kafkaLeaders = kafkaleader.NewRecorder(kafkaLeaderHost{gateHost{s}})
	s.catchUp = newCatchUpTracker(catchUpHost{kafkaLeaderHost{gateHost{s}}})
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
	s.runQueue.touched = s.runQueue.touched[:0]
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
		s.handshake.peerFound(ev.Node)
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
			s.disks.makeRoom()
		}
	case SegmentsBehind:
		s.disks.behind, s.disks.onlyBulkBehind = ev.Behind, ev.OnlyBulk
	case Stopping:
		s.stop()
	case KeysReleased:
		s.kafkaLeaders.HandOver(ev.Leaders)
	case DiskSpace:
		s.disks.diskSpace(ev)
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
		case len(s.runQueue.dirty) > 0:
			m := takeNext(&s.runQueue.dirty, s.cfg.Choice.Rare(choice.GroupsReversed))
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
				s.leaders.bequeath(m)
			}
			s.tiering.noteIfUnsaved(m)
			s.recent.Recount(&m.recent)
			m.publishBounds()
			s.runQueue.touched = append(s.runQueue.touched, m.id)
			s.runQueue.plan(m)
		case s.runQueue.campaign():
		case s.follower.catalogMoved():
		case len(s.ownCalls.askDone) > 0:
			a := s.ownCalls.askDone[0]
			s.ownCalls.askDone = s.ownCalls.askDone[1:]
			a.done(s)
		case len(s.ownCalls.answers) > 0:
			a := takeNext(&s.ownCalls.answers, s.cfg.Choice.Rare(choice.AnswersReversed))
			s.gate.Answer(a.ask, a.from, a.resp, a.err)
		case s.watermarks.Wake():
		default:
			s.runQueue.dirty, s.ownCalls.askDone = s.runQueue.dirtied[:0], nil
			return
		}
	}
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
	s.leaders.handOvers = 0
	s.heartbeats.checkLinks()
	s.heartbeats.send()
	s.clock.compare()
	s.leaders.beat(intervals)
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

// random is splitmix64 over the node's seed.
func (s *Shard) random() uint64 {
	s.rng += 0x9e3779b97f4a7c15
	z := s.rng
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
