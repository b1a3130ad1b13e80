package core

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/internal/nodelimit"
	"github.com/tapedeck/tapedeck/core/internal/recovery"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/internal/work"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/core/wire"
)

// member is a group's replica on this node together with what it replicates. It
// is the machine's host.
type member struct {
	s       *Shard
	id      model.GroupID
	g       definition
	r       *replica.Replica
	machine machine
	wakeAt  model.Mono // asked for by the machine
	alarm   model.Mono // in the shard's heap
	// notLeader is what NotLeader says: while a group has no leader, again and again.
	notLeader string
	copying   *copying
	incoming  incomingSnapshot
	damage    replicaDamage
	backup    *backup.Writer // while it leads
	// reportAt: no report of a change of members to meta before it.
	reportAt model.Mono
	// change is what was last looked at of changes of members, changeSeen since when.
	change     uint64
	changeSeen model.Mono
	// balanced is when this replica last tried to hand over to the preferred leader.
	balanced        model.Mono
	retriesTransfer bool
	// resetAt: the store was emptied or trimmed to begin here, and the log's start has not come up
	// to it yet. storedTo: how far a copy has filled the store.
	resetAt  *model.Offset
	storedTo model.Offset
	emptying bool // the store is about to be; the journal's word of it is not durable yet
	recent   nodelimit.Share
	lastAck  appendAck
	dirty    bool
	awake    bool // it is in leaders.awake
	runs     bool // for leader, but its turn to campaign has not come
	gone     bool

	stateBytes                 int        // at the last checkpoint
	sizeWarningAt, sizeErrorAt model.Mono // the earliest next ones
}

// appendAck is a follower's confirmation of its log up to an index.
type appendAck struct{ term, index uint64 }

var (
	_ group.Host      = (*member)(nil)
	_ snapshotDecoder = (*meta.Machine)(nil)
	_ coordinator     = (*subscription.Machine)(nil)
	_ clockRecorder   = (*partition.Machine)(nil)
)

// machine is the state machine of any group.
type machine interface {
	recovery.Machine
	Audit(a *audit.Report)
}

// coordinator is the machine of a coordinator group.
type coordinator interface {
	machine
	group.Asker
	snapshotDecoder
	clockRecorder
	SubscriptionsChanged(h group.Host, ids []model.SubscriptionID)
	DeadLettersWaiting(h group.Host) int
	CountDeadLetters(counts *subscription.DeadLetterCounts)
	CountLimits(h group.Host, counts *subscription.LimitCounts)
}

// definition is what the journal and the checkpoint say of a replica here.
type definition struct {
	group   model.Group
	created uint64 // catalog version that brought it: an older catalog says nothing of it
}

// Code implements wire.Coder.
func (d *definition) Code(c *wire.Codec) {
	c.Version(1)
	meta.CodeGroup(c, &d.group)
	wire.Uint(c, &d.created)
	if _, err := compat.GroupKind.Since(uint32(d.group.Kind)); c.Decoding && err != nil {
		c.Fail(err)
	}
}

func (s *Shard) newMachine(g model.Group) machine {
	m := blankMachine(g, &s.cfg, s.founding)
	if g.Kind == model.GroupMeta {
		s.meta = m.(*meta.Machine)
	}
	return m
}

// blankMachine is a machine of a group's kind in its initial state.
func blankMachine(g model.Group, c *Config, founding *meta.Founding) machine {
	l := c.Limits
	switch g.Kind {
	case model.GroupMeta:
		m := meta.New(*founding)
		m.LimitProducerNames(l.MaxProducerNames)
		return m
	case model.GroupCoordinator:
		return subscription.New(subscription.Config{Group: g.ID, MaxMembers: l.MaxMembers, Waiting: l.Waiting,
			MaxAhead: l.MaxAhead, StateBytes: l.StateBytes, GroupBytes: l.GroupBytes, Unpack: c.Unpack})
	}
	return newPartition(g, c)
}

func newPartition(g model.Group, c *Config) *partition.Machine {
	l := c.Limits
	return partition.New(partition.Config{Group: g.ID, Topic: g.Topic, Partition: g.Partition, Limits: partition.Limits{
		HotBytes: l.HotBytes, Waiting: l.Waiting, MaxProducers: l.MaxProducers, SegmentBytes: l.SegmentBytes,
		SegmentAge: l.SegmentAge, MaxBatchBytes: l.MaxBatchBytes, MaxSegments: l.MaxSegments,
		ScheduleBytes: l.ScheduleBytes, MaxScheduled: l.MaxScheduled, CompactionKeys: l.CompactionKeys,
		CompactionRate: l.CompactionRate, FreeLow: l.FreeLow, MaxScheduledBytes: l.MaxScheduledBytes, MaxIDs: l.MaxIDs},
		Unpack: c.Unpack, Pack: c.Pack, Choice: c.Choice})
}

// replicaHere is this node's replica of a group, if it has one: the name and the
// data folder must both be ours.
func (s *Shard) replicaHere(g *model.Group) (model.ReplicaID, bool) {
	r, ok := g.On(s.cfg.Self, s.self.Disk)
	return r.ID, ok
}

// addMember starts a replica from its durable state.
func (s *Shard) addMember(d definition, l *replica.Loader) error {
	id, _ := s.replicaHere(&d.group)
	m := &member{s: s, id: d.group.ID, g: d, wakeAt: model.Never, alarm: model.Never}
	m.machine, m.recent.Group = s.newMachine(d.group), m
	lim, t := s.cfg.Limits, s.cfg.Timing
	r, err := replica.New(replica.Config{Group: d.group, Self: id, Seed: s.cfg.Seed,
		Heartbeat: t.Heartbeat, Election: t.Election, ReadIndexWait: t.ReadIndexWait,
		WindowEntries: lim.WindowEntries, WindowBytes: lim.WindowBytes,
		InflightMessages: lim.InflightMessages, InflightBytes: lim.InflightBytes,
		UncommittedBytes: lim.UncommittedBytes, SplitBytes: lim.StraightBytes, Choice: s.cfg.Choice,
		Probe: s.cfg.Probe, ObserveRead: s.cfg.ObserveRead, InTransit: m.inTransit, Liveness: &s.heartbeats,
		TransferLeadership: m.transferLeadership,
		Restore:            func(s *pb.Snapshot) error { return m.incoming.restore(m, s) }},
		l, m.machine, raftServices{m}, m)
	if err != nil {
		return err
	}
	m.r = r
	s.beatAt = min(s.beatAt, s.now.Mono.Add(t.Heartbeat))
	s.byGroup[m.id] = m
	at, _ := slices.BinarySearchFunc(s.members, m.id, compareMember)
	s.members = slices.Insert(s.members, at, m)
	s.runQueue.touch(m)
	s.runQueue.plan(m)
	return nil
}

func (s *Shard) createMember(g model.Group, version uint64) {
	id, here := s.replicaHere(&g)
	assert.That(here, "a node creates only its own replicas")
	g.Founders = s.recovery.Founders(&g, id)
	d := definition{g, version}
	s.follower.seen = max(s.follower.seen, version)
	s.journal.write(JournalRecord{Type: RecordGroup, Group: g.ID, Payload: wire.Pieces{wire.Encode(&d)}}, false)
	err := s.addMember(d, replica.NewLoader(g, id))
	assert.NoError(err, "a replica without stored state starts")
}

// dropMembers removes replicas for good. They are sorted by group.
func (s *Shard) dropMembers(list []*member, version uint64) {
	s.endMembers(list)
	for _, m := range list {
		s.recordDrop(m, version)
	}
}

func (s *Shard) recordDrop(m *member, version uint64) {
	s.follower.seen = max(s.follower.seen, version)
	s.cfg.Probe.Hit(probe.ReplicaDropped)
	rec := JournalRecord{Type: RecordDrop, Group: m.id, Index: version}
	if m.g.group.Kind != model.GroupPartition {
		s.journal.write(rec, false)
		return
	}
	// The journal knows before the files go: recovery would miss them. Until then
	// no new replica of the group begins, whose segments would go with the old.
	s.follower.leaving[m.id] = true
	s.journal.append(rec, true, nil, func() {
		delete(s.follower.leaving, m.id)
		s.emit(SegmentReset{Group: m.id, Remove: true})
		s.disks.makeRoom()
		s.follower.followGroups([]model.GroupID{m.id})
	})
}

// endMember forgets a replica and answers who waits for it.
func (s *Shard) endMember(m *member) { s.endMembers([]*member{m}) }

// endMembers is endMember for replicas that are sorted by group. It passes over each of the node's lists once.
func (s *Shard) endMembers(list []*member) {
	if len(list) == 0 {
		return
	}
	ids := make([]model.GroupID, len(list))
	for i, m := range list {
		ids[i] = m.id
		m.r.Stop()
		m.r.RemoveClaims(&s.heartbeats.claims)
		m.gone = true
		m.publishBounds()
		s.recent.Remove(&m.recent)
		s.reader.dropRepair(m)
		s.copier.endCopy(m)
		delete(s.byGroup, m.id)
	}
	s.members = model.DeleteSorted(s.members, ids, compareMember)

	var orphans []group.Ref
	for ref, o := range s.calls.refs { // order: sorted below
		if o.member.gone {
			orphans = append(orphans, ref)
		}
	}
	slices.Sort(orphans)
	for _, ref := range orphans {
		if o, open := s.calls.refs[ref]; open {
			s.calls.replyRef(ref, nil, model.Reasoned(model.FailedPrecondition, model.ReasonNotLeader, retryHint,
				"node %s no longer has a replica of group %d", s.cfg.Self, o.member.id))
		}
	}
}

// bounds returns the offsets of a partition's replica.
func (m *member) bounds() watch.Bounds {
	p, _ := m.partition()
	return watch.Bounds{Start: p.ReadStart(), End: p.Next(), Led: m.r.Leading()}
}

// publishBounds passes a partition's bounds to the watcher, and a new leadership to the record of Kafka leaders.
func (m *member) publishBounds() {
	if _, isPartition := m.partition(); !isPartition {
		return
	}
	if m.gone {
		m.s.watermarks.RemoveReplica(m.id)
		return
	}
	bounds := m.bounds()
	previous := m.s.watermarks.SetReplica(m.id, bounds)
	if bounds.Led && !previous.Led {
		m.s.kafkaLeaders.GroupChanged(m.id)
	}
}

// The rest is group.Host and replica.Services.

// Now implements group.Host.
func (m *member) Now() model.Mono { return m.s.now.Mono }

// Wall implements group.Host.
func (m *member) Wall() model.Wall { return m.s.clock.steady(m.s.now) }

// WallTrusted implements group.Host.
func (m *member) WallTrusted() bool { return m.s.clock.trusted() }

// WallShared implements group.Host.
func (m *member) WallShared() bool { return slices.ContainsFunc(m.s.peers.all, m.s.peers.reachable) }

// Propose implements group.Host.
func (m *member) Propose(data []byte) bool {
	return !m.s.journal.full(len(data)) && m.r.Propose(data)
}

// ProposePair implements group.Host.
func (m *member) ProposePair(first, second []byte) bool {
	return !m.s.journal.full(len(first)+len(second)) && m.r.Propose(first, second)
}

// Probe implements group.Host.
func (m *member) Probe(p probe.Point) { m.s.cfg.Probe.Hit(p) }

// Note implements group.Host.
func (m *member) Note(text string) { m.s.note("%s", text) }

// Reply implements group.Host.
func (m *member) Reply(ref group.Ref, resp call.Response, err *model.Error) {
	m.s.calls.replyRef(ref, resp, err)
}

// ReadIndex implements group.Host.
func (m *member) ReadIndex(ref group.Ref) { m.r.ReadIndex(ref) }

// Wake implements group.Host.
func (m *member) Wake(at model.Mono) {
	m.wakeAt = at
	if m.r != nil {
		m.s.runQueue.plan(m)
	}
}

// Rand implements group.Host.
func (m *member) Rand() uint64 { return m.s.random() }

// Ask implements group.Host.
func (m *member) Ask(id uint64, g model.GroupID, req call.Request) {
	m.s.ownCalls.startAsk(groupAsk{member: m, id: id}, g, req)
}

// Catalog implements group.Host.
func (m *member) Catalog() call.Catalog { return m.s.meta.Catalog() }

// Leading implements group.Host.
func (m *member) Leading() bool { return m.r != nil && m.r.Leading() }

// NotLeader implements group.Host.
func (m *member) NotLeader() *model.Error {
	if m.notLeader == "" {
		m.notLeader = fmt.Sprintf("node %s does not lead group %d", m.s.cfg.Self, m.id)
	}
	err := &model.Error{Code: model.FailedPrecondition, Reason: model.ReasonNotLeader, RetryAfter: retryHint,
		Message: m.notLeader}
	if n, ok := m.r.LeaderNode(); ok && n != m.s.cfg.Self {
		err.Leader = n
	}
	return err
}

// SegmentAppend implements group.Host.
func (m *member) SegmentAppend(b []byte) { m.s.emit(SegmentAppend{m.id, b}) }

// SegmentRoll implements group.Host.
func (m *member) SegmentRoll(at model.Offset) { m.s.emit(SegmentRoll{m.id, at}) }

// SegmentDrop implements group.Host.
func (m *member) SegmentDrop(before model.Offset) {
	m.s.emit(SegmentDrop{m.id, before})
	m.s.disks.makeRoom()
}

// Read implements group.Host.
func (m *member) Read(id uint64, offset model.Offset, maxBytes int) {
	m.s.reader.read(storedRead{member: m, id: id, offset: offset, maxBytes: maxBytes})
}

// ReadAt implements group.Host.
func (m *member) ReadAt(id uint64, at model.Wall) {
	m.s.reader.read(storedRead{member: m, id: id, byTime: true, at: at})
}

// Exhausted implements group.Host.
func (m *member) Exhausted() bool { return m.s.work.Exhausted() }

// Backlogged implements group.Host.
func (m *member) Backlogged(f work.Flow) bool { return m.s.work.Backlogged(f) }

// Submit implements group.Host. Removing the replica cancels its jobs.
func (m *member) Submit(j *work.Job) {
	done, canceled := j.Done, j.Canceled
	j.Canceled = func() bool { return m.gone || canceled() }
	j.Done = func() {
		done()
		m.s.runQueue.touch(m)
	}
	m.s.work.Submit(j)
}

// Info implements group.Host.
func (m *member) Info(text string) { m.s.info("%s", text) }

// PartlyRead implements group.Host.
func (m *member) PartlyRead() *nodelimit.PartlyRead { return &m.s.partlyRead }

// CachedBytes implements nodelimit.Cached. A partition's batches are the very bytes of
// its log's entries, and both reach back from the log's end: the longer counts.
func (m *member) CachedBytes() int {
	if p, ok := m.machine.(*partition.Machine); ok {
		return max(m.r.KeptBytes(), p.HotBytes())
	}
	return m.r.KeptBytes()
}

// LogEnd implements nodelimit.Cached.
func (m *member) LogEnd() (index uint64, offset model.Offset) {
	if p, ok := m.partition(); ok {
		offset = p.Next()
	}
	return m.r.Applied(), offset
}

// Forget implements nodelimit.Cached.
func (m *member) Forget(index uint64, offset model.Offset) {
	m.r.Forget(index)
	if p, ok := m.partition(); ok {
		p.Forget(offset)
	}
}

// raftServices is the replica's side of a member.
type raftServices struct{ m *member }

// Now implements replica.Services.
func (v raftServices) Now() model.Mono { return v.m.s.now.Mono }

// Journal implements replica.Services.
func (v raftServices) Journal(g model.GroupID, index, term uint64, payload wire.Pieces, sync bool) uint64 {
	return v.m.s.journal.append(JournalRecord{RecordReady, g, index, term, payload}, sync, v.m, nil)
}

// SendRaft implements replica.Services.
func (v raftServices) SendRaft(g model.GroupID, to model.Replica, msg *pb.Message) {
	if v.m.sendLarge(to, msg) {
		return
	}
	isRepeatedAck := false
	if msg.GetType() == pb.MsgAppResp && !msg.GetReject() {
		ack := appendAck{msg.GetTerm(), msg.GetIndex()}
		isRepeatedAck, v.m.lastAck = ack == v.m.lastAck, ack
	}
	v.m.s.peers.sendRaft(g, to, msg, isRepeatedAck)
}

// Touched implements replica.Services.
func (v raftServices) Touched(model.GroupID) {
	if v.m.r != nil {
		v.m.s.runQueue.touch(v.m)
	}
}

// MayInstall implements replica.Services.
func (v raftServices) MayInstall(_ *replica.Replica, msg *pb.Message) bool {
	return v.m.s.copier.mayInstall(v.m, msg)
}

// Installed implements replica.Services. The snapshot may be another leader's, older than
// the one for which the store was emptied.
func (v raftServices) Installed(*replica.Replica) {
	v.m.storedTo = 0
	v.m.settleReset()
}

// Note implements replica.Services.
func (v raftServices) Note(text string) { v.m.s.note("%s", text) }

// Reply implements replica.Services.
func (v raftServices) Reply(ref group.Ref, err *model.Error) { v.m.s.calls.replyRef(ref, nil, err) }
