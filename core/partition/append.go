package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// append takes a publish: check, dedupe, stamp, propose. The answer comes with
// apply, or at once when nothing has to be appended.
func (m *Machine) append(h group.Host, ref group.Ref, req *call.Append) {
	if m.lead == nil {
		h.Reply(ref, nil, h.NotLeader())
		return
	}
	m.admit(h, ref, req, manner{patient: true})
}

// manner is how a leader takes a batch.
type manner struct {
	patient bool // it may wait for one before it
	sure    bool // that this replica leads was shown after the batch came
}

// admit is append for a leader, and takes up what waited for the batch.
func (m *Machine) admit(h group.Host, ref group.Ref, req *call.Append, how manner) {
	if v := m.admitOne(h, ref, req, how); v != nil && v.Producer() != 0 {
		m.follow(h, v.Producer())
	}
}

// admitOne returns the batch if it was proposed.
func (m *Machine) admitOne(h group.Host, ref group.Ref, req *call.Append, how manner) batch.View {
	l := m.lead
	v, err := m.checkBatch(req.Batch)
	if err != nil {
		h.Reply(ref, nil, err)
		return nil
	}
	if err := req.IDs.Check(v.Count()); err != nil {
		h.Reply(ref, nil, model.Invalid("ids", "cannot be read: %v", err))
		return nil
	}
	if l.broken {
		h.Reply(ref, nil, unavailable("the leader is recovering from a rejected log entry"))
		return nil
	}
	if l.waiting >= m.cfg.Limits.Waiting || m.cfg.Choice.Rare(choice.PublishThrottled) {
		h.Reply(ref, nil, throttled(retrySoon, "too many publishes are waiting for this partition"))
		return nil
	}
	to := standing{}
	if v.Producer() != 0 {
		if how.patient && m.wait(h, ref, v, req) {
			return nil
		}
		if !how.sure && m.lacks(v, req.Start) {
			m.confirm(h, ref, req)
			return nil
		}
		if !m.dedupe(h, ref, v, req.Start) {
			return nil
		}
		to = standing{known: true, epoch: v.Epoch(), next: v.Sequence() + model.Sequence(v.Count())}
	}
	if err := m.checkMap(h, v); err != nil {
		h.Reply(ref, nil, err)
		return nil
	}
	var isProposed bool
	if len(req.IDs) > 0 {
		isProposed = m.admitWithIDs(h, ref, v, req, to)
	} else {
		isProposed = m.proposeBatch(h, ref, v, req.Start, to, nil)
	}
	if !isProposed {
		return nil
	}
	return v
}

// IsRetry reports whether this leader has passed a batch's sequence, and so will not append it.
func (m *Machine) IsRetry(b []byte) bool {
	v, err := batch.ParseHeader(b)
	if err != nil || m.lead == nil || v.Producer() == 0 {
		return false
	}
	return fitOf(m.lead.standing(&m.st, v.Producer()), v, false) == fitPast
}

// lacks says that something before the batch is missing here.
func (m *Machine) lacks(v batch.View, start bool) bool {
	f := fitOf(m.lead.standing(&m.st, v.Producer()), v, start)
	return f == fitGap || f == fitUnknown
}

// confirm judges a batch again once this replica was shown to lead still: one that
// was replaced without noticing lacks what its successor took, and would call a
// good batch a gap.
func (m *Machine) confirm(h group.Host, ref group.Ref, req *call.Append) {
	if m.doubted+len(req.Batch) > maxEarlyBytes {
		h.Reply(ref, nil, throttled(retrySoon, "too many batches arrived out of order"))
		return
	}
	if r := (&reader{ref: ref, led: true, append: req}); m.take(h, r) {
		m.doubted += len(req.Batch)
		m.index(h, r)
	}
}

// wait keeps a batch that came before its predecessor.
func (m *Machine) wait(h group.Host, ref group.Ref, v batch.View, req *call.Append) bool {
	if !m.lacks(v, req.Start) || m.cfg.Choice.Rare(choice.EarlyRefused) || !m.lead.keep(h.Now(), ref, v, req) {
		return false
	}
	h.Probe(probe.BatchWaits)
	m.wake(h, m.lead.early[0].until)
	return true
}

// proposeBatch stamps and proposes; to is the producer's standing after it. It
// has answered if it returns false. ids is nil unless the batch was sent with IDs.
func (m *Machine) proposeBatch(h group.Host, ref group.Ref, v batch.View, start bool, to standing,
	ids *publishedIDs) bool {
	l := m.lead
	if r := l.transfers.releaser; r != nil {
		if err := r.Admit(v, l.next); err != nil {
			h.Reply(ref, nil, err)
			return false
		}
	}
	if l.activeBytes > 0 && (l.activeBytes+uint64(len(v)) > m.rollBytes() || m.cfg.Choice.Rare(choice.RollNow)) {
		h.Probe(probe.SegmentRolledBySize)
		m.proposeRoll(h)
	}
	if v.StampFlags()&batch.Stamped != 0 {
		// Stamped before: a raft log may hold these very bytes.
		v = v.Clone()
	}
	flags := batch.Stamped | v.StampFlags()&batch.StampVerified | stampTimes(h, m.cfg.Topic, v)
	if start {
		flags |= batch.StampStart
	}
	var repeats []batch.Repeat
	if ids != nil {
		flags |= batch.StampHasIDs
		repeats = ids.repeats
	}
	at, untrusted := l.source.Stamp(group.ReadClocks(h), &l.clock)
	switch {
	case untrusted:
		flags |= batch.StampUntrusted
		h.Probe(probe.TimeUntrusted)
	case at > h.Wall():
		h.Probe(probe.TimeHeld)
	}
	v.StampWith(l.next, at, flags)
	if !l.proposeStamped(h, v, ids) {
		h.Reply(ref, nil, throttled(retrySoon, "replication is behind"))
		return false
	}
	l.moveClock(h, at, untrusted)
	sent := sentBatchOf(v)
	sent.count += uint32(len(repeats))
	p := l.push(proposal{data: v, producer: v.Producer(), batch: true, sent: sent, repeats: repeats}, ref)
	if v.Producer() != 0 {
		l.note(&m.st, p, to)
	}
	l.next = v.Next()
	first := l.activeBytes == 0
	if first {
		l.activeFirst = at
	}
	if l.activeBytes += uint64(len(v)); first {
		l.tendAt = min(l.tendAt, m.due(h))
		m.wake(h, l.tendAt)
	}
	return true
}

func (m *Machine) checkBatch(b []byte) (batch.View, *model.Error) {
	if len(b) > m.cfg.Limits.MaxBatchBytes {
		return nil, model.Invalid("batch", "has %d bytes; at most %d are allowed", len(b), m.cfg.Limits.MaxBatchBytes)
	}
	v, err := batch.ParseHeader(b)
	if err != nil {
		return nil, model.Invalid("batch", "cannot be read: %v", err)
	}
	if len(v) != len(b) {
		return nil, model.Invalid("batch", "is followed by %d bytes; send one batch at a time", len(b)-len(v))
	}
	return v, nil
}

// checkMap refuses a batch split by key under an older partition count than
// this node knows: the key may belong to another partition now.
func (m *Machine) checkMap(h group.Host, v batch.View) *model.Error {
	if v.MapVersion() == 0 {
		return nil
	}
	t, ok := h.Catalog().TopicByID(m.cfg.Topic)
	if !ok || v.MapVersion() >= t.MapVersion {
		return nil
	}
	h.Probe(probe.StaleMap)
	return model.Reasoned(model.Unavailable, model.ReasonStaleMap, retrySoon,
		"the batch was routed with partition map version %d, but the current version is %d; "+
			"refresh the topic and route it again",
		v.MapVersion(), t.MapVersion)
}

// dedupe says whether the batch is the producer's next. If not, it has answered:
// the first attempt's offset, an error, or the promise to answer along with the
// first attempt, which is still under way.
func (m *Machine) dedupe(h group.Host, ref group.Ref, v batch.View, start bool) bool {
	l, id := m.lead, v.Producer()
	s := l.standing(&m.st, id)
	switch fitOf(s, v, start) {
	case fits:
		if start && m.repeatsExpiredEpoch(s, v) {
			h.Reply(ref, nil, sequenceError(model.ReasonSequenceTooOld, 0,
				"producer %d used epoch %d before its state expired; start a new epoch", id, v.Epoch()))
			return false
		}
		if !s.known && m.crowded(h, ref, id) {
			return false
		}
		return true
	case fitInvalid:
		h.Reply(ref, nil, model.Invalid("producer",
			"invalid epoch %d or sequence %d: epochs start at 1, and the sequence must not overflow", v.Epoch(), v.Sequence()))
	case fitFenced:
		h.Probe(probe.EpochFenced)
		h.Reply(ref, nil, sequenceError(model.ReasonFenced, uint64(s.epoch),
			"producer %d is now at epoch %d; epoch %d is fenced: open the producer again", id, s.epoch, v.Epoch()))
	case fitUnknown:
		h.Reply(ref, nil, sequenceError(model.ReasonSequenceUnknown, 0,
			"producer %d, epoch %d is unknown to this partition, so its sequence must be 0, not %d; "+
				"if its state has expired, set start to continue", id, v.Epoch(), v.Sequence()))
	case fitGap:
		h.Probe(probe.SequenceGap)
		h.Reply(ref, nil, sequenceError(model.ReasonSequenceGap, uint64(s.next),
			"expected sequence %d, got %d; send the missing messages first", s.next, v.Sequence()))
	case fitPast:
		m.repeat(h, ref, v, s)
	}
	return false
}

// crowded refuses a producer that is new here when as many are remembered as may be.
// It may come again soon if some of the others can be forgotten.
func (m *Machine) crowded(h group.Host, ref group.Ref, id model.ProducerID) bool {
	l := m.lead
	if m.st.producers.get(id) != nil || l.ahead[id] != nil || !l.tableFull(&m.st, m.cfg.Limits.MaxProducers) {
		return false
	}
	retry := retryLater
	if m.forgetSome(h) {
		retry = retrySoon
	}
	h.Reply(ref, nil, throttled(retry, "this partition has reached its producer limit"))
	return true
}

// repeat answers a batch that begins below the producer's next sequence.
func (m *Machine) repeat(h group.Host, ref group.Ref, v batch.View, s standing) {
	l, id, oldest := m.lead, v.Producer(), s.next
	if a := l.ahead[id]; a != nil {
		if p := a.find(v); p != nil {
			h.Probe(probe.RetryJoins)
			l.attach(p, ref)
			return
		}
		for _, p := range a.batches {
			if p.sent.epoch == v.Epoch() {
				oldest = min(oldest, p.sent.sequence)
			}
		}
	}
	if p := l.applied(&m.st, id); p != nil && p.epoch == v.Epoch() {
		if b := p.find(v.Sequence(), v.Count()); b != nil {
			h.Probe(probe.RetryRemembered)
			if b.firstOffset() < l.began {
				h.Probe(probe.RetryAfterFailover)
			}
			m.answerRetry(h, ref, v, b, s)
			return
		}
		oldest = min(oldest, p.oldest())
	}
	if v.Sequence() < oldest {
		h.Probe(probe.SequenceTooOld)
		h.Reply(ref, nil, sequenceError(model.ReasonSequenceTooOld, uint64(s.next),
			"sequence %d is below the oldest remembered sequence %d; it may or may not have been stored",
			v.Sequence(), oldest))
		return
	}
	h.Reply(ref, nil, model.Invalid("producer.sequence", "%d with %d messages overlaps earlier batches; "+
		"a retry must repeat a batch unchanged, and the next sequence is %d", v.Sequence(), v.Count(), s.next))
}

// fence takes an OpenProducer's fence.
func (m *Machine) fence(h group.Host, ref group.Ref, req *call.Fence) {
	l, id := m.lead, req.Producer
	switch {
	case l == nil:
		h.Reply(ref, nil, h.NotLeader())
		return
	case id == 0 || req.Epoch == 0:
		h.Reply(ref, nil, model.Invalid("producer", "has id %d and epoch %d; both start at 1", id, req.Epoch))
		return
	case l.broken:
		h.Reply(ref, nil, unavailable("the leader is recovering from a rejected log entry"))
		return
	case l.waiting >= m.cfg.Limits.Waiting:
		h.Reply(ref, nil, throttled(retrySoon, "too many publishes are waiting for this partition"))
		return
	}
	if p := l.applied(&m.st, id); p != nil && p.epoch >= req.Epoch {
		h.Reply(ref, &call.Empty{}, nil)
		return
	}
	s := l.standing(&m.st, id)
	if !s.known && m.crowded(h, ref, id) {
		return
	}
	p := m.propose(h, ref, command{kind: cmdFence, producer: id, epoch: req.Epoch})
	if p == nil {
		h.Reply(ref, nil, throttled(retrySoon, "replication is behind"))
		return
	}
	if s.epoch < req.Epoch {
		s = standing{known: true, epoch: req.Epoch}
	}
	l.note(&m.st, p, s)
}

func sequenceError(reason model.Reason, expected uint64, format string, args ...any) *model.Error {
	err := model.Reasoned(model.FailedPrecondition, reason, 0, format, args...)
	err.Expected = expected
	return err
}

func unavailable(why string) *model.Error {
	err := model.Errorf(model.Unavailable, "%s; try again", why)
	err.RetryAfter = retrySoon
	return err
}
