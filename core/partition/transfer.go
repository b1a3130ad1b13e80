package partition

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/outbox"
	"github.com/tapedeck/tapedeck/core/internal/schedule"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file connects core/internal/outbox and core/internal/schedule to the partition.

// transferDone takes the offsets that a transfer closed.
type transferDone func(closed []model.Offset, err *model.Error)

// transferWork is a leader's progress in transfers. It runs in ticks, never within Apply.
type transferWork struct {
	proposed []transferDone     // in the order of the log
	reserved bool               // one of them has batches
	sending  func(*model.Error) // waits for the outbox to be emptied
	sender   *outbox.Sender
	sentAll  bool               // cmdSent is proposed
	releaser *schedule.Releaser // of a staging partition
	at       model.Mono         // of the next advanceTransfers
}

func (m *Machine) handleTransfer(h group.Host, ref group.Ref, req *call.Transfer) {
	switch {
	case m.lead == nil:
		h.Reply(ref, nil, h.NotLeader())
		return
	case req.Again && m.st.outbox.Open.Fragmented():
		h.Reply(ref, nil, model.Errorf(model.ResourceExhausted,
			"too many single messages of this partition were redriven; redrive the whole topic"))
		return
	}
	for _, out := range req.Batches {
		if _, err := m.checkBatch(out.Batch); err != nil {
			h.Reply(ref, nil, err)
			return
		}
	}
	m.transfer(h, req, func(closed []model.Offset, err *model.Error) {
		h.Reply(ref, &call.Transferred{Closed: closed}, err)
	})
}

func errConflict() *model.Error {
	return throttled(retrySoon, "another redrive of this partition is running")
}

func (m *Machine) transfer(h group.Host, t *call.Transfer, done transferDone) {
	w := &m.lead.transfers
	hasBatches := len(t.Batches) > 0
	if (hasBatches && w.reserved) || !m.st.outbox.Accepts(t, m.st.next) {
		done(nil, errConflict())
		return
	}
	if hasBatches {
		// An entry that a quorum has no room for would also block the deletions behind it.
		if err := h.ReserveDisk(transferBytes(t)); err != nil {
			done(nil, err)
			return
		}
	}
	if len(w.proposed) >= m.cfg.Limits.Waiting || m.propose(h, nobody, command{kind: cmdTransfer, transfer: *t}) == nil {
		done(nil, throttled(retrySoon, "replication is behind"))
		return
	}
	w.proposed = append(w.proposed, done)
	w.reserved = w.reserved || hasBatches
}

func transferBytes(t *call.Transfer) (bytes int) {
	for _, out := range t.Batches {
		bytes += len(out.Batch)
	}
	return bytes
}

func (m *Machine) applyTransfer(t *call.Transfer) {
	var closed []model.Offset
	accepted := m.st.outbox.Accepts(t, m.st.next)
	if accepted {
		closed = m.st.outbox.Apply(t, m.st.next)
	}
	if m.lead == nil || len(m.lead.transfers.proposed) == 0 {
		return
	}
	w := &m.lead.transfers
	done := w.proposed[0]
	w.proposed, w.reserved = slices.Delete(w.proposed, 0, 1), w.reserved && len(t.Batches) == 0
	switch {
	case !accepted:
		done(nil, errConflict())
	case len(t.Batches) == 0:
		done(closed, nil)
	default:
		for i := 0; i < len(t.Batches) && len(t.Offsets)+len(t.Letters) > 0; i++ { // a compaction's copies close no offset
			m.usage.TransferredMessages += uint64(batch.View(t.Batches[i].Batch).Count())
		}
		w.sending = func(err *model.Error) { done(closed, err) }
	}
}

func (m *Machine) applySent(epoch model.Epoch, unsent []model.Offset) {
	lost := m.st.outbox.Sent(epoch, unsent)
	m.st.lostLetters.Note(lost, m.st.clock.Time)
	if m.lead == nil || m.lead.transfers.sender == nil {
		return
	}
	w := &m.lead.transfers
	done, dropped := w.sending, w.sender.Dropped
	w.sending, w.sender, w.sentAll = nil, nil, false
	switch {
	case done == nil:
	case dropped:
		done(model.Errorf(model.NotFound, "a target topic was deleted during the request"))
	default:
		done(nil)
	}
}

// closeOwn closes the offsets of a batch that the partition sent to itself. They are not new work.
func (m *Machine) closeOwn(v batch.View) {
	if v.Producer() == outbox.Producer(m.cfg.Group) {
		m.st.outbox.Open.Close(slices.Collect(m.st.outbox.Open.Between(v.Base(), v.Next())))
	}
}

// applyCompact deletes the segments below an offset, whatever the retention.
func (m *Machine) applyCompact(h group.Host, before model.Offset) {
	if i, ok := m.st.segmentAt(before); ok && before > m.st.logStart() {
		m.st.trimSegments(i)
		m.hot.dropBelow(before)
		h.SegmentDrop(before)
	}
}

func (s *state) segmentAt(base model.Offset) (int, bool) {
	return slices.BinarySearchFunc(s.segments, base, func(g Segment, o model.Offset) int { return cmp.Compare(g.Base, o) })
}

// wakeTransfers asks for advanceTransfers if the partition has any such work.
func (m *Machine) wakeTransfers(h group.Host) {
	if l := m.lead; l != nil && (l.transfers.releaser != nil || m.st.outbox.Sending()) {
		l.transfers.at = h.Now()
		m.wake(h, l.transfers.at)
	}
}

// startTransfers follows a change of the leadership or the catalog.
func (m *Machine) startTransfers(h group.Host) {
	l := m.lead
	if l == nil || tier.SettingsOf(h.Catalog()).Restoring {
		return
	}
	if t, ok := h.Catalog().TopicByID(m.cfg.Topic); ok && t.IsStaging() && l.transfers.releaser == nil {
		limits := schedule.Limits{WindowBytes: m.cfg.Limits.ScheduleBytes, Pending: m.cfg.Limits.MaxScheduled,
			PendingBytes: m.cfg.Limits.MaxScheduledBytes}
		l.transfers.releaser = schedule.NewReleaser(stagingLog{m, h}, t, limits, h.Scheduling())
	}
	m.wakeTransfers(h)
}

func (m *Machine) advanceTransfers(h group.Host) {
	w, next := &m.lead.transfers, model.Never
	if w.at = model.Never; tier.SettingsOf(h.Catalog()).Restoring { // an append would keep its target from being restored
		return
	}
	if m.st.outbox.Sending() && !w.sentAll {
		if w.sender == nil {
			w.sender = outbox.NewSender(h.Now(), m.cfg.Group, &m.st.outbox, func() { m.wakeTransfers(h) })
		}
		var done bool
		if done, next = w.sender.Advance(h); done {
			sent := command{kind: cmdSent, epoch: m.st.outbox.Epoch, unsent: w.sender.Unsent}
			w.sentAll = m.propose(h, nobody, sent) != nil
			next = h.Now().Add(retrySoon)
		} else {
			w.reportStall(h.Now())
		}
	}
	if w.releaser != nil {
		next = min(next, w.releaser.Advance(h))
	}
	w.at = min(w.at, next)
}

// reportStall answers a redrive whose batches cannot be stored now, so that its caller learns the cause
// instead of timing out. The batches stay in the outbox, so the error must not claim that nothing happened.
func (w *transferWork) reportStall(now model.Mono) {
	if w.sending == nil || w.releaser != nil {
		return
	}
	if problem := w.sender.Problem(now); problem != "" {
		done := w.sending
		w.sending = nil
		done(model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retrySoon,
			"the redrive has begun, and the broker keeps retrying its messages; %s", problem))
	}
}

// stop answers the transfers of a leadership that has ended.
func (w *transferWork) stop() {
	err := model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retrySoon,
		"leadership was lost, and the request may have taken effect")
	for _, done := range w.proposed {
		done(nil, err)
	}
	if w.sending != nil {
		w.sending(err)
	}
	if w.releaser != nil {
		w.releaser.Stop()
	}
}

func (w *transferWork) problem(now model.Mono) (problem string) {
	if w.sender != nil {
		problem = w.sender.Problem(now)
	}
	if w.releaser != nil {
		problem = cmp.Or(problem, w.releaser.Problem())
	}
	return problem
}

func (w *transferWork) audit(a *audit.Report) {
	a.HeldCalls += len(w.proposed) + audit.Count(w.sending != nil)
	a.Pending("transfers", len(w.proposed)+audit.Count(w.sender != nil))
	if w.releaser != nil {
		w.releaser.Audit(a)
	}
}

// listOpen takes a ListOpen.
func (m *Machine) listOpen(h group.Host, ref group.Ref, req *call.ListOpen) {
	if m.lead == nil {
		h.Reply(ref, nil, h.NotLeader())
	} else if r := (&reader{ref: ref, led: true, open: req}); m.take(h, r) {
		m.index(h, r)
	}
}

func (m *Machine) openOffsets(h group.Host, req *call.ListOpen) *call.OpenOffsets {
	open, from, to := &m.st.outbox.Open, req.From, min(cmp.Or(req.To, m.st.next), m.st.next)
	if req.Retained {
		from = max(from, m.st.readStart())
	}
	out := &call.OpenOffsets{Count: open.Count(from, to), LogStart: m.st.readStart(), End: m.st.next,
		Sending: m.st.outbox.Sending(), Problem: m.lead.transfers.problem(h.Now())}
	if req.DeadLetters {
		out.DeadLetters, _ = DeadLetterStatus(m, h)
	}
	if req.Lost {
		var lost []model.Offset
		if releaser := m.lead.transfers.releaser; releaser != nil {
			lost = releaser.Lost()
		}
		out.Count = uint64(len(lost))
		out.Offsets = slices.Clone(lost[:min(len(lost), int(req.Limit))])
		return out
	}
	for o := range open.Between(from, to) {
		if len(out.Offsets) >= int(req.Limit) {
			break
		}
		out.Offsets = append(out.Offsets, o)
	}
	for _, o := range req.Among {
		if from <= o && o < to && open.Contains(o) {
			out.Offsets = append(out.Offsets, o)
		}
	}
	if req.States {
		out.States = letterStates(&m.st.outbox, req.Among, from, to)
	}
	return out
}

// ScheduleStatus describes a topic's scheduled messages.
type ScheduleStatus struct {
	Pending uint64
	Overdue time.Duration // how long the earliest due message has waited for its release
	// PendingBytes can include messages that have finished recently. LoadedBytes are in memory.
	PendingBytes, LoadedBytes int64
}

// Outbox returns the replicated record of the partition's transfers, which the caller must not change.
func (m *Machine) Outbox() *outbox.State { return &m.st.outbox }

// ScheduleStatus returns false unless this replica leads a staging partition.
func (m *Machine) ScheduleStatus(h group.Host) (ScheduleStatus, bool) {
	if m.lead == nil || m.lead.transfers.releaser == nil {
		return ScheduleStatus{}, false
	}
	w := &m.lead.transfers
	now, _ := h.ClusterTime()
	s := ScheduleStatus{Pending: w.releaser.Pending(), Overdue: w.releaser.Overdue(now),
		PendingBytes: w.releaser.PendingBytes(), LoadedBytes: int64(w.releaser.LoadedBytes())}
	if w.sender != nil {
		s.Overdue = max(s.Overdue, w.sender.Age(h.Now()))
	}
	return s, true
}

// stagingLog implements schedule.Log.
type stagingLog struct {
	*Machine
	h group.Host
}

func (s stagingLog) LogStart() model.Offset { return s.st.readStart() }
func (s stagingLog) Outbox() *outbox.State  { return &s.st.outbox }
func (s stagingLog) Roll()                  { s.proposeRoll(s.h) }
func (s stagingLog) Wake()                  { s.wakeTransfers(s.h) }

func (s stagingLog) StartsSegment(o model.Offset) bool {
	_, ok := s.st.segmentAt(o)
	return ok
}

func (s stagingLog) SegmentEnd(o model.Offset) model.Offset {
	if i, _ := s.st.segmentAt(o + 1); i < len(s.st.segments) {
		return s.st.segments[i].Base
	}
	return s.st.next
}

func (s stagingLog) BytesFrom(o model.Offset) (bytes uint64) {
	if o < s.st.localStart() {
		return s.st.evictedBytes + s.st.bytes
	}
	next, _ := s.st.segmentAt(o + 1)
	for _, g := range s.st.segments[next-1:] {
		bytes += g.Bytes
	}
	return bytes
}

func (s stagingLog) Transfer(t *call.Transfer, done func(*model.Error)) {
	s.transfer(s.h, t, func(_ []model.Offset, err *model.Error) { done(err) })
}

func (s stagingLog) CanTrim(before model.Offset) bool {
	return before < s.st.localStart() || s.StartsSegment(before)
}

func (s stagingLog) Trim(before model.Offset) {
	kind := cmdCompact
	if before < s.st.localStart() {
		kind = cmdDelete // the objects follow, as after a deletion of records
	}
	s.propose(s.h, nobody, command{kind: kind, offset: before})
}
