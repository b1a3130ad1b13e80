package core

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
)

// This file connects core/internal/tier and core/internal/backup to the shard.

// ObjectIO asks the host to call Run on another thread and to step ObjectDone with its results.
// Run makes at most one request to the store, and touches no state of the shard. The local
// function reads Group's segments as Read does. The shard bounds how many are outstanding.
type ObjectIO struct {
	ID    uint64
	Group model.GroupID
	Run   func(store model.ObjectStore, local func(offset model.Offset, maxBytes int) ([]byte, error)) (any, error)
}

// ObjectDone answers ObjectIO.
type ObjectDone struct {
	ID     uint64
	Result any
	Err    error
}

// SegmentSkip makes a restored partition's files continue at offset To, unless they have reached
// it. It is ordered like SegmentAppend.
type SegmentSkip struct {
	Group model.GroupID
	To    model.Offset
}

func (SegmentSkip) effect() {}
func (ObjectIO) effect()    {}
func (ObjectDone) event()   {}

// maxObjectBytes keeps objects far below the size limit of a single PUT, whatever the segment size.
const maxObjectBytes = 256 << 20

// tiering is the shard's use of the object store.
type tiering struct {
	s          *Shard
	service    *tier.Service // nil without a store
	writers    tier.Slots
	restorer   *backup.Restorer // belongs to the metadata leader's Writer
	maintainAt model.Mono
	final      finalBackup
}

func newTiering(s *Shard) tiering {
	t := tiering{s: s, writers: tier.Slots{Free: backup.MaxWriters}}
	if l := &s.cfg.Limits; s.cfg.ObjectStore {
		t.service = tier.New(tier.Config{
			CacheBytes: l.ObjectCacheBytes, BlockBytes: l.ObjectBlockBytes, PageEntries: max(l.ObjectPageEntries, 2),
			ObjectBytes: min(l.SegmentBytes, maxObjectBytes), Interval: s.cfg.Timing.BackupEvery,
			Now:   func() model.Mono { return s.now.Mono },
			Start: func(id uint64, g model.GroupID, job tier.Job) { s.emit(ObjectIO{id, g, job}) },
			Note:  func(text string) { s.note("%s", text) },
			Info:  func(text string) { s.info("%s", text) },
		})
	}
	return t
}

func (t *tiering) next() model.Mono {
	if t.service == nil {
		return model.Never
	}
	return min(t.maintainAt, t.service.Next())
}

func (t *tiering) tick() {
	s := t.s
	if s.now.Mono < t.next() {
		return
	}
	if t.service.Tick(); s.now.Mono < t.maintainAt {
		return
	}
	t.maintainAt = s.now.Mono.Add(min(s.cfg.Timing.BackupEvery/4, 500*time.Millisecond))
	defer t.reviewFinalBackup()
	if s.Replica(model.MetaGroup) == nil {
		return
	}
	settings, leads := tier.SettingsOf(s.Catalog()), s.Replica(model.MetaGroup).Leading()
	if leads && !settings.Marked && t.service.Ready() {
		s.byGroup[model.MetaGroup].Ask(0, model.MetaGroup, &call.EnableTiering{Marked: true})
	}
	if !leads && !settings.Enabled() && s.Ready() { // a metadata leader without a store then hands over
		t.ask(model.MetaGroup, &call.EnableTiering{}, func(call.Response, *model.Error) {})
	}
	t.service.Check(s.founding.Cluster, settings, leads)
	for _, m := range s.members {
		if m.Leading() {
			t.maintain(m)
		} else {
			m.backup = nil
		}
	}
}

func (t *tiering) maintain(m *member) {
	isNewLeader := m.backup == nil
	if isNewLeader {
		m.backup = &backup.Writer{Service: t.service, Slots: &t.writers, ID: m.id, Group: backupGroup{m}}
		if m.id == model.MetaGroup {
			t.restorer = &backup.Restorer{Writer: m.backup, Metadata: t.s.meta.RestoreState(), Ask: t.ask}
		}
	}
	t.hurryIfEnding(m)
	p, isPartition := m.partition()
	if isPartition {
		p.MaintainTier(m)
	}
	if m.backup.Maintain(); m.id == model.MetaGroup {
		t.restorer.Maintain()
	}
	if isNewLeader && isPartition {
		t.dateBacklog(m, p)
	}
}

// dateBacklog tells a new leader's Writer the age of the first message that is not uploaded. Otherwise each change of
// leader would reset the backup's age.
func (t *tiering) dateBacklog(m *member, p *partition.Machine) {
	writer, first := m.backup, p.TieredEnd()
	if first >= p.MessagesEnd() {
		return
	}
	locate := &call.Locate{Where: model.Start{Kind: model.StartOffsets}, Offset: first}
	t.ask(m.id, locate, func(resp call.Response, err *model.Error) {
		if err != nil {
			return // the age counts from the start of the leadership
		}
		if at := resp.(*call.Located).OldestTime; at != 0 {
			writer.NoteWaiting(first, time.Duration(backupGroup{m}.Wall()-at))
		}
	})
}

func (t *tiering) ask(g model.GroupID, req call.Request, then func(call.Response, *model.Error)) {
	t.s.ownCalls.startAsk(groupAsk{then: then}, g, req)
}

// restore answers Restore.
func (t *tiering) restore(m *member, req *call.Restore) (call.Response, *model.Error) {
	switch {
	case m.id != model.MetaGroup || !m.Leading():
		return nil, m.NotLeader()
	case t.service == nil:
		return nil, model.Errorf(model.FailedPrecondition, "node %s cannot restore: %v", t.s.cfg.Self, tier.ErrNotConfigured)
	case m.backup != nil && tier.SettingsOf(m.Catalog()).Marked:
		return t.restorer.Handle(req)
	}
	pending := &call.RestoreStatus{}
	if err := cmp.Or(t.service.Problem(), t.service.WriteProblem()); err != nil {
		pending.Problem = err.Error()
	}
	return pending, nil
}

// describe answers DescribeTier.
func (t *tiering) describe(m *member) (call.Response, *model.Error) {
	if m.id == model.MetaGroup && m.backup != nil && m.Leading() {
		return &call.TierStatus{BackupEnd: model.Offset(m.backup.NextGroup)}, nil
	}
	p, ok := m.partition()
	if !ok || !m.Leading() {
		return nil, m.NotLeader()
	}
	status, problem := p.TierStatus(), tier.ErrNotConfigured
	if t.service != nil {
		problem = t.service.Problem()
	}
	reads := call.TierReads{Known: true, StoreFails: problem != nil, LostEnd: p.LostEnd()}
	if m.backup != nil {
		status.BackupEnd, problem = m.backup.End, cmp.Or(problem, m.backup.Problem())
	}
	if p.LacksObject() {
		status.BackupEnd = 0
	}
	if problem == nil && status.Problem == "" {
		problem = t.service.WriteProblem()
	}
	if problem != nil {
		status.Problem = problem.Error()
	}
	if status.Problem != "" {
		status.Reads = reads
	}
	return status, nil
}

// Tier gives partitions access to the object store.
func (m *member) Tier() *tier.Service { return m.s.tiering.service }

// SegmentSkip is called by a partition that imports a backup.
func (m *member) SegmentSkip(to model.Offset) { m.s.emit(SegmentSkip{m.id, to}) }

// Backup implements group.Host.
func (m *member) Backup() group.BackupProgress {
	p := group.BackupProgress{Applied: m.r.Applied()}
	if m.backup != nil {
		p.Covered, p.End = m.backup.Covered, m.backup.End
	}
	return p
}

// Compactions implements group.Host.
func (m *member) Compactions() *int { return &m.s.compactions }

// backupGroup implements backup.Group.
type backupGroup struct{ *member }

// Wall dates a manifest. A restore compares the dates of several nodes, so a wrong clock gives way to the median.
func (g backupGroup) Wall() model.Wall {
	if g.WallTrusted() {
		return g.member.Wall()
	}
	return cmp.Or(g.MedianWall(), g.member.Wall())
}

// Applied implements backup.Group.
func (m *member) Applied() uint64 { return m.r.Applied() }

// MessagesEnd implements backup.Group.
func (m *member) MessagesEnd() model.Offset {
	if p, ok := m.partition(); ok {
		return p.MessagesEnd()
	}
	return 0
}

// LocalStart implements backup.Group.
func (m *member) LocalStart() model.Offset {
	if p, ok := m.partition(); ok {
		return p.LocalStart()
	}
	return 0
}

// Confirm implements backup.Group.
func (m *member) Confirm(done func(leading bool)) {
	if m.gone || !m.Leading() {
		done(false)
		return
	}
	m.r.Confirm(done)
}

// BackupState implements backup.Group.
func (m *member) BackupState() backup.State {
	switch g := m.machine.(type) {
	case *partition.Machine:
		return backup.State{Data: g.BackupState(), Start: g.LogStart(), End: g.TieredEnd()}
	case coordinator:
		return backup.State{Data: g.BackupState()}
	case *meta.Machine:
		return backup.State{Data: g.BackupState(), Groups: g.Catalog().Groups(), NextGroup: g.NextGroup()}
	}
	return backup.State{}
}

// TierStats describes a node's use of the object store. Counters run from the start.
type TierStats struct {
	InUse                  bool // this node or its cluster has a store; otherwise all fields are zero
	Available              bool // the last health check and the last write succeeded
	CacheBytes             int
	CacheHits, CacheMisses uint64
	UploadedBytes          uint64
	PendingBytes           uint64 // of closed segments that wait for their upload, in partitions led here
	BackupsBehind          int    // groups led here whose newest manifest is not current
	LackingObjects         int    // partitions led here of which an object is known to be missing or corrupt
	Failures               uint64 // of uploads, manifests and deletions
	LostReads              uint64 // reads that failed with DATA_LOSS

	// How long the oldest change that is not in the backup has waited, in the groups led here.
	MessagesAge, CursorsAge, CatalogAge time.Duration

	// Of a node that was told to stop; see finalBackup.
	AwaitsBackup      bool
	UnsavedPartitions int
}

// Tier returns the current TierStats.
func (s *Shard) Tier() TierStats {
	var out TierStats
	if t := s.tiering.service; t != nil {
		out = TierStats{Available: t.Ready() && t.WriteProblem() == nil, CacheBytes: t.Stats.CacheBytes,
			CacheHits: t.Stats.CacheHits, CacheMisses: t.Stats.CacheMisses, UploadedBytes: t.Stats.UploadedBytes,
			Failures: t.Stats.Failures, LostReads: t.Stats.LostReads}
	} else if !tier.SettingsOf(s.Catalog()).Marked {
		return out
	}
	out.InUse = true
	if s.stopping {
		out.AwaitsBackup, out.UnsavedPartitions = s.tiering.awaitsBackup(), s.tiering.countUnsaved()
	}
	for _, m := range s.members {
		if !m.Leading() {
			continue
		}
		if p, ok := m.partition(); ok {
			out.PendingBytes += p.PendingUploadBytes()
			if p.LacksObject() || (m.backup != nil && m.backup.LacksObject()) {
				out.LackingObjects++
			}
		}
		if m.backup == nil || m.backup.Covered != m.Applied() {
			out.BackupsBehind++
		}
		switch age := m.backupAge(); {
		case m.id == model.MetaGroup:
			out.CatalogAge = age
		case m.id < model.FirstPartitionGroup:
			out.CursorsAge = max(out.CursorsAge, age)
		default:
			out.MessagesAge = max(out.MessagesAge, age)
		}
	}
	return out
}

// backupAge returns how long the oldest change that is not in the backup has waited for this leader.
func (m *member) backupAge() time.Duration {
	switch {
	case m.s.tiering.service == nil:
		// Not even the first entry of the leader's term can be saved.
		return m.s.now.Mono.Sub(m.r.LeadsSince())
	case m.backup == nil:
		return 0
	}
	return m.backup.Age()
}

// LocalRetentionWarning returns why a local retention has no effect, or "" if it has.
func (s *Shard) LocalRetentionWarning() string {
	return tier.LocalRetentionWarning(s.Catalog(), s.cfg.ObjectStore)
}
