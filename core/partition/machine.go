package partition

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// Limits bound memory, and say when a leader rolls segments. Apply reads none of
// them. Zero fields take the default.
type Limits struct {
	HotBytes      int           // recent batches kept for readers, 4 MiB
	Waiting       int           // publishes and, apart from them, readers waiting, 4,096 each
	MaxProducers  int           // remembered; a full table forgets the oldest early, or refuses new ones, 10,000
	SegmentBytes  int64         // size at which the leader rolls, 64 MiB
	SegmentAge    time.Duration // log time since a segment's first batch at which it does, 1 h
	MaxBatchBytes int           // of one append, 11 MiB
	MaxSegments   int           // entries of the segment list, beyond which adjacent ones are merged, 4,096
	ScheduleBytes int           // scheduled messages that a leader keeps in memory, 16 MiB
	MaxScheduled  int           // pending messages of a topic, model.MaxScheduled
	MaxIDs        int           // message IDs remembered; at the limit, new ones are throttled, 2,000,000

	CompactionKeys, CompactionRate int    // see compaction.Config
	FreeLow                        uint64 // likewise

	MaxScheduledBytes int64 // pending messages of a topic, 2 GiB
}

// Config is one replica's.
type Config struct {
	Group     model.GroupID
	Topic     model.TopicID
	Partition model.Partition
	Limits    Limits
	Unpack    batch.Unpack // for filters over packed batches; nil: such messages are all wanted
	Choice    choice.Func

	Pack func(dst, raw []byte) []byte // see compaction.Config
}

func (l Limits) withDefaults() Limits {
	set(&l.HotBytes, 4<<20)
	set(&l.Waiting, 4096)
	set(&l.MaxSegments, 4096)
	set(&l.MaxProducers, 10_000)
	set(&l.MaxIDs, 2_000_000)
	set(&l.SegmentBytes, 64<<20)
	set(&l.SegmentAge, time.Hour)
	set(&l.MaxBatchBytes, model.MaxLargeRequestBytes)
	return l
}

func set[T comparable](v *T, to T) {
	var zero T
	if *v == zero {
		*v = to
	}
}

// Machine is one replica of a partition; it implements group.Machine.
type Machine struct {
	cfg  Config
	st   state `snapshot:"+"`
	hot  hot
	lead *leader // nil unless leading

	readers  map[group.Ref]*reader
	parked   []*reader          // waiting at the high watermark, in order of arrival
	stored   map[uint64]*reader // waiting for ReadDone, by the id given to Host
	lastRead uint64
	doubted  int        // bytes of batches about to be refused, at most maxEarlyBytes
	wakeAt   model.Mono // the moment last asked for
	usage    Usage
}

var _ group.Machine = (*Machine)(nil)

// New makes an empty partition: next offset 0, one empty segment.
func New(cfg Config) *Machine {
	cfg.Limits = cfg.Limits.withDefaults()
	return &Machine{
		cfg: cfg, st: newState(), hot: hot{limit: cfg.Limits.HotBytes},
		readers: map[group.Ref]*reader{}, stored: map[uint64]*reader{}, wakeAt: model.Never,
	}
}

// Next is the offset the next message gets, as far as this replica has applied.
func (m *Machine) Next() model.Offset { return m.st.next }

// HighWatermark is the exclusive bound of what readers may see; it is Next.
func (m *Machine) HighWatermark() model.Offset { return m.st.next }

// LogStart is the first offset still there; Next when there is none.
func (m *Machine) LogStart() model.Offset { return m.st.logStart() }

// LastAppendTime is the last batch's stamp; 0 before the first.
func (m *Machine) LastAppendTime() model.Wall { return m.st.lastAppend }

// LogTime is the greatest time in the log.
func (m *Machine) LogTime() model.Wall { return m.st.clock.Time }

// Bytes is the size of the batches in [LogStart, Next), and of the compacted ones.
func (m *Machine) Bytes() uint64 { return m.st.totalBytes() + m.st.compacted.Bytes() }

// Segments lists the segments, the active one last.
func (m *Machine) Segments() []Segment { return slices.Clone(m.st.segments) }

// Producers is the number of producers remembered.
func (m *Machine) Producers() int { return m.st.producers.len() }

// HotBytes is the memory taken by recent batches.
func (m *Machine) HotBytes() int { return m.hot.bytes }

// Forget drops recent batches that end at or below the offset from memory. They are
// read from segments from then on.
func (m *Machine) Forget(before model.Offset) { m.hot.dropBelow(before) }

// Waiting counts the requests held: publishes and fences, and readers.
func (m *Machine) Waiting() (appends, readers int) {
	if m.lead != nil {
		appends = m.lead.waiting + len(m.lead.early)
	}
	return appends, len(m.readers)
}

// Hash is xxh64 of Snapshot: equal on replicas that applied the same entries.
func (m *Machine) Hash() uint64 { return xxhash.Sum64(m.Snapshot()) }

// Snapshot implements group.Machine.
func (m *Machine) Snapshot() []byte { return m.SnapshotPieces().Join() }

// SnapshotPieces is Snapshot without a copy of the idle producers.
func (m *Machine) SnapshotPieces() wire.Pieces {
	const typicalBytes, activeProducerBytes = 64, 64
	return wire.EncodeShared(make([]byte, 0, typicalBytes+activeProducerBytes*len(m.st.producers.byID)), &m.st)
}

// Restore implements group.Machine. After an error the state is as it was.
func (m *Machine) Restore(snapshot []byte) error {
	var s state
	if err := wire.Decode(snapshot, &s); err != nil {
		return fmt.Errorf("restore partition %d of topic %d: %w", m.cfg.Partition, m.cfg.Topic, err)
	}
	m.st = s
	m.hot.clear()
	return nil
}

// Apply implements group.Machine. An entry that is neither a batch nor a known
// command breaks an invariant: going on without it would part the replicas.
func (m *Machine) Apply(h group.Host, e group.Entry) {
	if isBatch(e.Data) {
		m.applyBatch(h, e)
		return
	}
	var c command
	if err := wire.Decode(e.Data, &c); err != nil {
		panic(fmt.Sprintf("partition group %d cannot apply entry %d of term %d: %v",
			m.cfg.Group, e.Index, e.Term, err))
	}
	m.st.clock.Move(c.at, c.untrusted)
	oldStart := m.st.readStart()
	accepted := true
	switch c.kind {
	case cmdFence:
		m.st.fence(c.producer, c.epoch)
	case cmdConfigure:
		if c.settings.version > m.st.settings.version {
			m.st.settings = c.settings
		}
	case cmdRoll:
		if m.st.roll(c.offset) {
			h.SegmentRoll(c.offset)
		}
	case cmdTrim:
		if m.st.trim(c.offset) {
			m.hot.dropBelow(c.offset)
			h.SegmentDrop(c.offset)
		}
	case cmdDelete:
		m.st.deletedBelow = max(m.st.deletedBelow, min(c.offset, m.st.next))
	case cmdExpire:
		m.st.producers.expire(minus(m.st.clock.Aged, model.ProducerExpiry), c.keepsFences)
	case cmdCrowded:
		m.st.producers.expire(min(c.since, minus(m.st.clock.Aged, model.CrowdedExpiry)), c.keepsFences)
	case cmdForget:
		m.st.producers.forget(c.producers, c.keepsFences)
	case cmdShorten:
		m.st.producers.shorten(c.through)
	case cmdIDs:
		m.st.ids.announced = c.ids
	case cmdRepeats:
		accepted = m.st.acceptRepeats(c.sent, c.start, c.ids.repeats)
	case cmdForgetIDs:
		m.applyForgetIDs(h, &c)
	case cmdTransfer:
		m.applyTransfer(&c.transfer)
	case cmdSent:
		m.applySent(c.epoch, c.unsent)
	case cmdCompact:
		m.applyCompact(h, c.offset)
	case cmdCompacted:
		m.applyCompacted(&c.step)
	case cmdMarkCompacted:
		m.st.compacted.ApplyMark(&c.mark, m.st.clock.Aged)
	case cmdImport, cmdImportOutbox, cmdImportTimes:
		m.applyImport(h, &c.backup)
	case cmdIndexTimes:
		m.st.times.Set(c.times, m.st.readStart(), m.st.next)
	case cmdMerge:
		m.st.merge(c.parts)
	default:
		m.applyTier(h, &c)
	}
	m.st.trimCompacted()
	countLostLetters(h, m, oldStart, c.waitingEnd)
	m.st.times.Trim(m.st.readStart())
	m.settle(h, e.Data, accepted)
	if c.kind == cmdIDs {
		return // it changes nothing that the leader's other work depends on
	}
	m.wakeTransfers(h)
	m.wakeCompactor(h)
	m.wakeAnnouncer(h)
}

func (m *Machine) applyBatch(h group.Host, e group.Entry) {
	v, err := batch.ParseHeader(e.Data)
	if err != nil || len(v) != len(e.Data) {
		panic(fmt.Sprintf("partition group %d cannot apply entry %d of term %d: not one batch: %v",
			m.cfg.Group, e.Index, e.Term, err))
	}
	ok := m.st.acceptBatch(v)
	if ok {
		m.hot.push(v)
		if batch.IsPlaceholder(v) {
			m.hot.clear() // a read from the segments finds a good copy
		}
		m.closeOwn(v)
		h.SegmentAppend(v)
	}
	m.settle(h, e.Data, ok)
	if ok {
		m.countPublished(v)
		m.wakeParked(h)
		m.wakeTransfers(h)
	}
}

// Handle implements group.Machine.
func (m *Machine) Handle(h group.Host, ref group.Ref, req call.Request) {
	switch req := req.(type) {
	case *call.Append:
		m.append(h, ref, req)
	case *call.LogStart:
		m.deleteRecords(h, ref, req)
	case *call.Fence:
		m.fence(h, ref, req)
	case *call.Read:
		m.read(h, ref, req, false)
	case *call.FollowerRead:
		m.read(h, ref, &req.Read, true)
	case *call.ImportLog:
		m.importLog(h, ref, req)
	case *call.Transfer:
		m.handleTransfer(h, ref, req)
	case *call.ListOpen:
		m.listOpen(h, ref, req)
	case *call.RollSegment, *call.DescribeCompaction, *call.EvictChunks:
		m.handleCompaction(h, ref, req)
	case *call.FindTimeSpan, *call.IndexTimeSpans:
		m.handleTimes(h, ref, req)
	case *call.Locate:
		m.locate(h, ref, req)
	default:
		h.Reply(ref, nil, model.Errorf(model.Unimplemented, "a partition does not serve %T", req))
	}
}

// Cancel implements group.Machine. A publish under way stays in the log's way;
// only nobody is told.
func (m *Machine) Cancel(h group.Host, ref group.Ref) {
	if r := m.readers[ref]; r != nil {
		m.forget(r)
		return
	}
	if m.lead != nil {
		m.lead.cancel(ref)
	}
}

// LeaderStart implements group.Machine.
func (m *Machine) LeaderStart(h group.Host) {
	m.lead = newLeader()
	m.lead.transfers.at, m.lead.compactAt = model.Never, model.Never
	m.lead.announceAt = model.Never
	from := m.st.clock.Time
	if t, ok := h.Catalog().TopicByID(m.cfg.Topic); ok {
		from = max(from, min(t.Created, h.Wall())) // the catalog's time stays ahead after a corrected step
	}
	m.lead.source = logtime.NewSource(h.Now(), from)
	m.lead.stoppedAt = h.Now()
	m.lead.rebuild(&m.st)
	m.lead.began = m.lead.next
	if h.WallTrusted() { // a step that the log has missed must not give the first batch an old time
		m.RecordClock(h)
	}
	m.tend(h)
	m.startTransfers(h)
	m.wakeCompactor(h)
	m.wakeAnnouncer(h)
	m.arm(h)
}

// LeaderStop implements group.Machine.
func (m *Machine) LeaderStop(h group.Host) {
	l := m.lead
	m.lead = nil
	if l == nil {
		return
	}
	l.dropEarly(h)
	if l.transfers.stop(); l.compactor != nil {
		l.compactor.Stop()
	}
	for _, p := range l.live() {
		for _, ref := range p.refs {
			if ref == nobody {
				continue
			}
			h.Reply(ref, nil, unknownOutcome("leadership was lost while the batch was being replicated"))
		}
	}
	for _, ref := range slices.Sorted(maps.Keys(m.readers)) {
		if r := m.readers[ref]; r.led {
			m.finish(h, r, nil, h.NotLeader())
		}
	}
	m.wakeAt = model.Never
	h.Wake(model.Never)
	m.arm(h) // for follower reads that began before this term
}

// CatalogChanged implements group.Machine.
func (m *Machine) CatalogChanged(h group.Host) {
	if m.lead != nil && !m.configure(h) {
		m.lead.tendAt = min(m.lead.tendAt, h.Now().Add(tendMin))
		m.wake(h, m.lead.tendAt)
	}
	m.startTransfers(h)
	m.wakeCompactor(h)
	m.wakeAnnouncer(h)
}

// Tick implements group.Machine.
func (m *Machine) Tick(h group.Host) {
	m.wakeAt = model.Never
	m.expireReaders(h)
	if l := m.lead; l != nil {
		m.expireEarly(h)
		if l.ids.isLoading() {
			m.loadIDs(h)
		}
		if l.tendAt <= h.Now() {
			m.tend(h)
		}
		if l.transfers.at <= h.Now() {
			m.advanceTransfers(h)
		}
		if l.compactAt <= h.Now() {
			l.compactAt = model.Never
			next := l.compactor.Advance() // it may ask for an earlier time
			l.compactAt = min(l.compactAt, next)
		}
		if l.announceAt <= h.Now() {
			l.announceAt = model.Never
			next := m.announce(h) // a call that fails at once asks for another Tick
			l.announceAt = min(l.announceAt, next)
		}
	}
	m.arm(h)
}

// wake asks for a Tick at the moment unless an earlier one is on its way.
func (m *Machine) wake(h group.Host, at model.Mono) {
	if at < m.wakeAt {
		m.wakeAt = at
		h.Wake(at)
	}
}

// arm asks for the next Tick that anything here needs.
func (m *Machine) arm(h group.Host) {
	at := model.Never
	if m.lead != nil {
		at = min(m.lead.tendAt, m.lead.transfers.at, m.lead.compactAt, m.lead.announceAt)
		if len(m.lead.early) > 0 {
			at = min(at, m.lead.early[0].until)
		}
	}
	for _, r := range m.parked {
		at = min(at, r.until)
	}
	m.wake(h, at)
}

func unknownOutcome(why string) *model.Error {
	return model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retrySoon,
		"%s; the batch may have been stored: an idempotent producer can retry with the same sequence, "+
			"but other retries may create duplicates", why)
}

func throttled(retry time.Duration, why string) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, retry, "%s; try again later", why)
}

// Hints at when to try again: retrySoon when only a moment's work stands in the
// way, retryLater when it takes an expiry.
const (
	retrySoon  = 50 * time.Millisecond
	retryLater = time.Second
)
