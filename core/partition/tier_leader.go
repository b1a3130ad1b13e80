package partition

import (
	"cmp"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// uploadsAhead is how many consecutive objects a partition uploads at a time.
const uploadsAhead = 4

// segmentsPerCheck bounds one eviction, so that a long backlog starts to free space soon.
const segmentsPerCheck = 32

// tierWork is a leader's progress in tiered storage.
type tierWork struct {
	proposed       bool // one tiering command is in flight at a time
	localRetention time.Duration
	evictBelow     model.Offset // see call.EvictChunks
	uploads        []*upload
	open           openUploads
	page           upload
	trim           tier.Task
	cut            tier.Cut // the last result of FindCut
	check          tier.Task
	storedEnd      model.Offset // the check has just found the objects of the segments below it
	lost           lostRead
}

// lostRead is a read that found an evicted object missing or corrupt. The status shows it until a retry succeeds.
type lostRead struct {
	retry  tier.Task
	err    error // nil: there is none
	offset model.Offset
}

// upload is an object that is not in the replicated state yet.
type upload struct {
	tier.Task
	ref      tier.Ref // only Base, End and LastAged until it is verified
	verified bool
}

// MaintainTier starts the uploads and proposes the tiering command that are due. The shard calls it periodically.
func (m *Machine) MaintainTier(h group.Host) {
	l, s := m.lead, h.Tier()
	if l == nil || s == nil {
		return
	}
	settings := tier.SettingsOf(h.Catalog())
	topic, ok := h.Catalog().TopicByID(m.cfg.Topic)
	if !ok || !settings.Marked {
		return
	}
	if d := tier.LocalRetention(h.Catalog(), topic); d != l.tier.localRetention {
		l.tier.localRetention = d
		l.tendAt = min(l.tendAt, m.due(h))
		m.wake(h, l.tendAt)
	}
	m.startUploads(h, s)
	m.retryLostRead(s)
	if l.tier.proposed {
		return
	}
	m.startPage(h, s)
	if c := m.nextTierCommand(h, s); c.kind != 0 {
		l.tier.proposed = m.propose(h, nobody, c) != nil
	}
}

// tierSettled follows the application of a command of this leader.
func (m *Machine) tierSettled(h group.Host, kind commandKind) {
	switch kind {
	case cmdRoll:
		m.proposeMerge(h)
	case cmdPage:
		m.lead.tier.page = upload{}
		fallthrough
	case cmdTiered, cmdEvict, cmdTrimEvicted:
		m.lead.tier.proposed = false
	}
	m.MaintainTier(h)
}

// nextTierCommand returns the most urgent command, or one of kind 0.
func (m *Machine) nextTierCommand(h group.Host, s *tier.Service) command {
	l := m.lead
	now := ages{Clock: l.clock}
	if !m.st.remote.Empty() {
		now = l.ages(h)
	}
	if l.tier.page.verified {
		return command{kind: cmdPage, ref: l.tier.page.ref}
	}
	// Eviction deletes nothing, so it goes on while the clock is not trusted.
	bound := m.evictionBound(now)
	stored := min(bound, l.tier.storedEnd)
	l.tier.storedEnd = 0 // a check counts only right after it
	switch {
	case bound <= m.st.localStart():
		l.tier.check.Err = nil
	case stored > m.st.localStart() && s.Ready():
		return command{kind: cmdEvict, offset: stored}
	default:
		m.checkStored(h, s, bound)
	}
	if l.knowsAges(h) && m.cutDue(s, m.trimClock(h, s, now.Aged)) {
		return command{kind: cmdTrimEvicted, cut: l.tier.cut}
	}
	if u := l.tier.uploadAt(m.st.tieredEnd()); u != nil && u.verified {
		return command{kind: cmdTiered, ref: u.ref, inOpenSegment: u.ref.End > m.ClosedEnd()}
	}
	return command{}
}

// evictionBound returns the end of the segments that are uploaded and older than the local retention.
func (m *Machine) evictionBound(now ages) model.Offset {
	segments, keep := m.st.segments, m.lead.tier.localRetention
	for keep > 0 && len(segments) > 1 && segments[1].Base <= m.st.tieredEnd() {
		old := now.of(segments[0].LastAged, segments[0].LastTime) >= keep || segments[1].Base <= m.lead.tier.evictBelow
		if !old {
			break
		}
		segments = segments[1:]
	}
	return segments[0].Base
}

// checkStored looks for the objects of the segments below an offset, which are about to be evicted, and
// uploads lost ones again. That is the last chance to do so.
func (m *Machine) checkStored(h group.Host, s *tier.Service, bound model.Offset) {
	l := m.lead
	w := &l.tier
	if !w.check.Due(s) {
		return
	}
	if len(m.st.segments) > segmentsPerCheck {
		bound = min(bound, m.st.segments[segmentsPerCheck].Base)
	}
	w.check.Running = true
	repair := tier.Repair{Group: m.cfg.Group, Refs: slices.Clone(m.st.remote.Refs), From: m.st.localStart(), To: bound,
		ReadAll: true, Lost: func(err error) { w.check.Err = err }}
	s.Repair(repair, func(err error) {
		if m.lead != l {
			return
		}
		if m.st.localStart() != repair.From { // retention has removed segments, and maybe their objects
			w.check.Finish(s, m.cfg.Group, nil)
			return
		}
		w.check.Finish(s, m.cfg.Group, err)
		if err == nil {
			w.storedEnd = bound
			m.MaintainTier(h)
		}
	})
}

// LacksObject reports whether an eviction or a read has found an object lost. It must be called on the leader.
func (m *Machine) LacksObject() bool {
	return m.lead.tier.lost.err != nil || errors.Is(m.lead.tier.check.Err, tier.ErrLost)
}

// LostEnd returns the end of the last offsets that a read has found lost, or 0. It must be called on the leader.
func (m *Machine) LostEnd() model.Offset {
	if lost := &m.lead.tier.lost; lost.err != nil {
		return lost.offset + 1
	}
	return 0
}

// noteLostRead keeps the failure of a read for the status. Retention removes the latest lost object last.
func (m *Machine) noteLostRead(err *model.Error) {
	if m.lead == nil {
		return
	}
	lost := &m.lead.tier.lost
	if lost.err == nil || err.End > lost.offset {
		lost.err = errors.New(err.Message)
		lost.offset = err.End - 1
	}
}

// retryLostRead finds out whether the object of a failed read is back or no longer needed.
// If that object is a page, it uploads it again.
func (m *Machine) retryLostRead(s *tier.Service) {
	l := m.lead
	lost := &l.tier.lost
	if lost.offset < m.st.logStart() {
		lost.err = nil
	}
	if lost.err == nil || !lost.retry.Due(s) {
		return
	}
	lost.retry.Running = true
	offset := lost.offset
	finish := func(err error) {
		lost.retry.Finish(s, m.cfg.Group, err)
		if err == nil && lost.offset == offset {
			lost.err = nil
		}
	}
	s.CheckEvicted(m.cfg.Group, slices.Clone(m.st.remote.Refs), offset, offset+1, func(_ model.Offset, err error) {
		if err != nil || m.lead != l || offset < m.st.logStart() {
			finish(err)
			return
		}
		// The object exists, but only a read shows whether its messages are intact.
		q := tier.Query{Group: m.cfg.Group, Log: &m.st.remote, From: tier.AtOffset(offset), MaxBytes: 1}
		s.Read(q, func(_ []byte, failure *model.Error) {
			if failure != nil {
				finish(failure)
				return
			}
			finish(nil)
		})
	})
}

// cutDue reports whether retention allows the leader's cut. It looks for the next cut when the
// log start has moved, so an idle partition reads no pages.
func (m *Machine) cutDue(s *tier.Service, aged model.Wall) bool {
	w := &m.lead.tier
	if m.st.evictedBytes == 0 {
		return false
	}
	if (w.cut.To == 0 || w.cut.From != m.st.logStart()) && w.trim.Due(s) {
		w.trim.Running = true
		allowed := func(c tier.Cut) bool { return m.st.mayCut(c, aged) }
		s.FindCut(m.cfg.Group, m.st.remote, allowed, func(c tier.Cut, err error) {
			w.cut = c
			w.trim.Finish(s, m.cfg.Group, err)
		})
	}
	return w.cut.To != 0 && m.st.mayCut(w.cut, aged)
}

func (w *tierWork) uploadAt(base model.Offset) *upload {
	if i := slices.IndexFunc(w.uploads, func(u *upload) bool { return u.ref.Base == base }); i >= 0 {
		return w.uploads[i]
	}
	return nil
}

func (m *Machine) startUploads(h group.Host, s *tier.Service) {
	l, at, segments := m.lead, m.st.tieredEnd(), m.st.segments
	l.tier.uploads = slices.DeleteFunc(l.tier.uploads, func(u *upload) bool { return u.ref.Base < at })
	m.advanceOpenUploads(h, s)
	for n := 0; n < uploadsAhead && at < max(m.ClosedEnd(), l.tier.open.end); n++ {
		u := l.tier.uploadAt(at)
		if u == nil {
			u = &upload{ref: tier.Ref{Base: at, End: l.tier.open.end, LastAged: l.tier.open.lastAged}}
			next := sort.Search(len(segments), func(i int) bool { return segments[i].Base > at })
			if isClosed := next < len(segments); isClosed {
				u.ref.End, u.ref.LastAged = segments[next].Base, segments[next-1].LastAged
			}
			l.tier.uploads = append(l.tier.uploads, u)
		}
		if at = u.ref.End; u.verified || !u.Due(s) {
			continue
		}
		u.Running = true
		obsolete := func() bool { return m.lead != l || u.ref.Base < m.st.tieredEnd() }
		s.Upload(tier.Upload{Group: m.cfg.Group, Base: u.ref.Base, End: u.ref.End, LastAged: u.ref.LastAged,
			Salt: u.Salt, Canceled: obsolete}, func(ref tier.Ref, err error) {
			if !obsolete() {
				m.uploaded(h, u, ref, err)
			}
		})
	}
}

func (m *Machine) startPage(h group.Host, s *tier.Service) {
	l, u := m.lead, &m.lead.tier.page
	if u.verified || !u.Due(s) {
		return
	}
	refs := m.st.remote.FullPage(s.PageEntries)
	if refs == nil {
		u.Err = nil
		return
	}
	u.Running = true
	s.UploadPage(m.cfg.Group, refs, u.Salt, func(ref tier.Ref, err error) {
		if m.lead == l {
			m.uploaded(h, u, ref, err)
		}
	})
}

func (m *Machine) uploaded(h group.Host, u *upload, ref tier.Ref, err error) {
	u.Finish(h.Tier(), m.cfg.Group, err)
	var local *tier.LocalError
	switch {
	case err == nil:
		u.ref, u.verified = ref, true
		m.MaintainTier(h)
	case errors.As(u.Err, &local):
		h.Read(0, local.Offset, 1) // an ordinary read repairs a damaged batch from another replica
	}
}

// TierStatus describes the partition's tiers. It must be called on the leader.
func (m *Machine) TierStatus() *call.TierStatus {
	w := &m.lead.tier
	status := &call.TierStatus{LocalStart: m.st.localStart(), TieredEnd: m.st.tieredEnd(),
		LocalBytes: m.st.bytes, TieredBytes: m.st.remote.Bytes(), PendingBytes: m.PendingUploadBytes()}
	err := cmp.Or(w.lost.err, w.page.Err)
	if m.st.evictedBytes > 0 {
		err = cmp.Or(err, w.trim.Err)
	}
	if m.st.localStart() < m.st.tieredEnd() {
		err = cmp.Or(err, w.check.Err)
	}
	if u := w.uploadAt(m.st.tieredEnd()); u != nil {
		err = cmp.Or(u.Err, err)
	}
	if err != nil {
		status.Problem = err.Error()
	}
	return status
}
