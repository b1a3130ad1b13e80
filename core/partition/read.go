package partition

import (
	"math"
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/filter"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Bounds of one read's answer, in bytes.
const (
	defaultReadBytes = 1 << 20
	maxReadBytes     = 8 << 20
	minSegmentRead   = 16 << 10
	// backlogBytes of unread messages make a read worth serving locally, however large it is.
	backlogBytes = 256 << 10
)

// reader is a Read or a Locate that is under way, or an Append about to be refused.
// It is in readers, and in parked or stored, by stage.
type reader struct {
	ref    group.Ref
	led    bool // taken on as leader: ends with leadership
	locate *call.Locate
	append *call.Append
	open   *call.ListOpen

	offset   model.Offset
	end      model.Offset // no batch that starts here or later is wanted
	maxBytes int
	filter   *filter.Filter // nil: everything is wanted
	matches  int            // see call.Read
	until    model.Mono     // end of the long-poll; 0: none
	bounds   bool           // the answer's bounds are the caller's to go by
	confirm  bool           // only a confirmed leader may serve it
	fresh    bool           // a ReadIndex was done for the present judgement
	follower bool           // see call.FollowerRead
	unjoined bool           // see call.Read
	mayLag   bool           // see call.Read.Unconfirmed
	deleted  bool           // see call.Read.Stored
	stage    stage
	storeID  uint64

	lost     *model.Error // from the object store, and not confirmed yet
	logStart model.Offset // when the object store was asked
}

type stage uint8

const (
	stageNew stage = iota
	stageParked
	stageIndexing
	stageStored
)

// Holds says whether this replica, leading or not, answers a read as its leader
// would. It may lag by a little: of the newest, which are in memory, it has to have as
// many bytes or messages as are asked for, or backlogBytes.
func (m *Machine) Holds(req *call.Read) bool {
	if req.Offset < m.st.readStart() || req.Offset >= m.st.next {
		return false
	}
	i := m.hot.find(req.Offset)
	return i < 0 || readEnd(req) <= m.st.next || m.hot.reach(i, min(readBytes(req), backlogBytes))
}

// readEnd returns the offset after the last message that a read asks for.
func readEnd(req *call.Read) model.Offset {
	if end := req.Offset + model.Offset(req.MaxMessages); end > req.Offset {
		return end
	}
	return math.MaxUint64
}

// readBytes bounds a read's answer.
func readBytes(req *call.Read) int {
	if req.MaxBytes == 0 {
		return defaultReadBytes
	}
	return int(min(req.MaxBytes, maxReadBytes))
}

// read takes a Read.
func (m *Machine) read(h group.Host, ref group.Ref, req *call.Read, follower bool) {
	confirm := !req.Stored && m.compacts(h)
	if (req.Leader || confirm) && m.lead == nil {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	r := &reader{ref: ref, led: m.lead != nil, bounds: req.Leader, offset: req.Offset, maxBytes: readBytes(req)}
	r.end, r.follower, r.unjoined = readEnd(req), follower, req.Unjoined && req.Filter == ""
	r.deleted, r.confirm = req.Stored, confirm
	r.mayLag = req.Unconfirmed && !req.Leader
	r.matches = int(req.Matches)
	if req.Wait > 0 {
		r.until = h.Now().Add(req.Wait)
	}
	if req.Filter != "" {
		var err error
		if r.filter, err = filter.Parse(req.Filter); err != nil {
			h.Reply(ref, nil, model.Invalid("filter", "%v", err))
			return
		}
	}
	if m.take(h, r) {
		m.judge(h, r)
	}
}

// take makes room for a reader, or refuses it.
func (m *Machine) take(h group.Host, r *reader) bool {
	if len(m.readers) >= m.cfg.Limits.Waiting {
		h.Reply(r.ref, nil, throttled(retrySoon, "too many reads are waiting for this partition"))
		return false
	}
	m.readers[r.ref] = r
	return true
}

// judge answers a read from the state as it is, or says what it waits for.
// Whatever tells where the log ends is said only after a ReadIndex: a leader
// that was deposed without noticing would tell an old end. An unconfirmed read accepts that.
func (m *Machine) judge(h group.Host, r *reader) {
	switch {
	case m.beforeStart(r):
		m.tooOld(h, r)
	case r.offset < m.st.next && r.confirm && !r.fresh:
		m.index(h, r)
	case r.offset < m.st.next:
		m.serve(h, r)
	case m.lead == nil && !r.follower:
		m.finish(h, r, nil, h.NotLeader())
	case (r.offset == m.st.next || m.lead == nil) && r.until > h.Now():
		h.Probe(probe.ReadParked)
		r.stage, r.fresh = stageParked, false
		m.parked = append(m.parked, r)
		m.wake(h, r.until)
	case m.lead == nil || (r.mayLag && r.offset == m.st.next):
		m.finish(h, r, m.result(nil, r.offset), nil)
	case !r.fresh:
		m.index(h, r)
	case r.offset > m.st.next:
		m.finish(h, r, nil, m.outOfRange(model.ReasonOffsetTooNew,
			"offset %d is beyond the end of the log; the partition holds [%d, %d)", r.offset))
	default:
		m.finish(h, r, m.result(nil, r.offset), nil)
	}
}

func (m *Machine) index(h group.Host, r *reader) {
	r.stage = stageIndexing
	h.ReadIndex(r.ref)
}

// ReadIndexDone implements group.Machine.
func (m *Machine) ReadIndexDone(h group.Host, ref group.Ref) {
	r := m.readers[ref]
	if r == nil || r.stage != stageIndexing || m.lead == nil {
		return
	}
	m.unstage(r)
	r.fresh = true
	switch {
	case r.append != nil:
		m.forget(r)
		m.admit(h, ref, r.append, manner{sure: true})
	case r.locate != nil:
		m.place(h, r)
	case r.open != nil:
		m.finish(h, r, m.openOffsets(h, r.open), nil)
	default:
		m.judge(h, r)
	}
}

// serve answers a read of [logStart, next): from memory or from the segments.
func (m *Machine) serve(h group.Host, r *reader) {
	if m.postpone(h, r) {
		return
	}
	if m.cfg.Choice.Rare(choice.ReadOneBatch) {
		r.maxBytes = 1
	}
	if m.inChunk(r) {
		chunk, _ := m.st.compacted.At(r.offset)
		m.readChunk(h, r, chunk, r.offset)
		return
	}
	if i := m.hot.find(r.offset); i >= 0 && !m.cfg.Choice.Rare(choice.ReadStored) {
		batches, next := m.hot.read(i, r.maxBytes, r.end)
		res := m.result(nil, next)
		if r.unjoined {
			res.Cached = batches
		} else {
			res.Run = batches.Join()
		}
		m.give(h, r, res)
		return
	}
	if r.offset < m.st.localStart() {
		m.readEvicted(h, r, tier.AtOffset(r.offset))
		return
	}
	if m.servePartlyRead(h, r) {
		return
	}
	h.Probe(probe.ReadStored)
	m.lastRead++
	r.stage, r.storeID = stageStored, m.lastRead
	m.stored[r.storeID] = r
	h.Read(r.storeID, r.offset, m.segmentBytes(r))
}

// segmentBytes converts a read's count into bytes, by which segments are read. It adds a
// quarter and minSegmentRead to the segment's mean; a caller that gets too few messages reads on.
func (m *Machine) segmentBytes(r *reader) int {
	i := sort.Search(len(m.st.segments), func(i int) bool { return m.st.segments[i].Base > r.offset })
	g, end := &m.st.segments[i-1], m.st.next
	if i < len(m.st.segments) {
		end = m.st.segments[i].Base
	}
	mean, count := g.Bytes/uint64(end-g.Base)+1, min(uint64(r.end-r.offset), maxReadBytes)
	return int(min(uint64(r.maxBytes), count*mean*5/4+minSegmentRead))
}

// ReadDone implements group.Machine. The log start may have moved meanwhile.
func (m *Machine) ReadDone(h group.Host, id uint64, data []byte, err *model.Error) {
	r := m.stored[id]
	if r == nil {
		return
	}
	m.unstage(r)
	if !m.retryEvicted(h, r) {
		m.readDone(h, r, data, err)
	}
}

// readDone takes batches from either tier.
func (m *Machine) readDone(h group.Host, r *reader, data []byte, err *model.Error) {
	if m.inChunk(r) {
		m.restart(h, r)
		return
	}
	if r.locate != nil {
		m.placed(h, r, data, err)
		return
	}
	if m.beforeStart(r) {
		h.Probe(probe.ReadOvertaken)
		m.tooOld(h, r)
		return
	}
	if err != nil {
		m.finish(h, r, nil, err)
		return
	}
	run, next := clip(data, r.offset, r.end, m.st.next, r.maxBytes)
	if len(run) == 0 {
		m.finish(h, r, nil, unavailable("this offset is not readable yet"))
		return
	}
	run = m.keepPartlyRead(h, r, run, cap(data))
	m.give(h, r, m.result(run, next))
}

// give answers with what was read. If that is all there is, it tells where the log ends.
func (m *Machine) give(h group.Host, r *reader, res *call.ReadResult) {
	if m.st.next >= gapUnit && !r.deleted {
		hideGap(res, r.offset)
	}
	if r.bounds && !r.fresh && res.Next == m.st.next && m.lead != nil {
		m.index(h, r)
		return
	}
	if r.follower {
		res.HighWatermark = m.st.next
	}
	if r.filter != nil && !res.IsGap() {
		m.sift(h, r, res)
		return
	}
	m.finish(h, r, res, nil)
}

// clip cuts a run of stored batches to those from the one that holds the offset
// on, below the bound, as many as end and maxBytes allow but at least one.
func clip(run []byte, o, end, bound model.Offset, maxBytes int) ([]byte, model.Offset) {
	from, to, next := 0, 0, o
	for to < len(run) && next < end {
		v, err := batch.ParseHeader(run[to:])
		if err != nil || v.Next() > bound {
			break
		}
		if v.Next() <= o {
			from, to = to+len(v), to+len(v)
			continue
		}
		first := to == from
		if first && v.Base() > o || !first && (v.Base() != next || to+len(v)-from > maxBytes) {
			break
		}
		to += len(v)
		next = v.Next()
	}
	return run[from:to:to], next
}

// result is a read's answer; bounds are the leader's to tell.
func (m *Machine) result(run []byte, next model.Offset) *call.ReadResult {
	res := &call.ReadResult{Run: run, Next: next}
	if m.lead != nil {
		res.HighWatermark, res.LogStart = m.st.next, m.st.readStart()
	}
	return res
}

func (m *Machine) tooOld(h group.Host, r *reader) {
	if m.lead == nil {
		m.finish(h, r, nil, h.NotLeader())
		return
	}
	m.finish(h, r, nil, m.outOfRange(model.ReasonOffsetTooOld,
		"offset %d is before the start of the log; the partition holds [%d, %d)", r.offset))
}

func (m *Machine) outOfRange(reason model.Reason, format string, o model.Offset) *model.Error {
	err := model.Reasoned(model.OutOfRange, reason, 0, format, o, m.st.readStart(), m.st.next)
	err.Start, err.End = m.st.readStart(), m.st.next
	return err
}

// wakeParked judges again everyone who waited for the high watermark to move.
func (m *Machine) wakeParked(h group.Host) {
	list := m.parked
	if len(list) == 0 {
		return
	}
	m.parked = nil
	for _, r := range list {
		r.stage = stageNew
		m.judge(h, r)
	}
}

// expireReaders ends long-polls whose time is up.
func (m *Machine) expireReaders(h group.Host) {
	now := h.Now()
	for _, r := range slices.Clone(m.parked) {
		if r.until <= now {
			m.unstage(r)
			m.judge(h, r)
		}
	}
}

// finish answers a reader and forgets it.
func (m *Machine) finish(h group.Host, r *reader, resp call.Response, err *model.Error) {
	m.forget(r)
	m.countRead(resp)
	h.Reply(r.ref, resp, err)
}

func (m *Machine) forget(r *reader) {
	m.unstage(r)
	delete(m.readers, r.ref)
	if r.append != nil {
		m.doubted -= len(r.append.Batch)
	}
}

// unstage takes a reader off the list it waits in.
func (m *Machine) unstage(r *reader) {
	switch r.stage {
	case stageParked:
		m.parked = remove(m.parked, r)
	case stageStored:
		delete(m.stored, r.storeID)
	}
	r.stage = stageNew
}

func remove(list []*reader, r *reader) []*reader {
	if i := slices.Index(list, r); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}
