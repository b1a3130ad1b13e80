package partition

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file finds the repeats in a publish, and decides when IDs are forgotten. See ids.go for the log entries.

// maxIDsPerStep bounds the IDs that one step indexes or forgets, to some milliseconds of work.
const maxIDsPerStep = 64 << 10

// idIndex finds the offset of an ID. Only a leader has one, and builds it when a publish first needs it.
//
// Once it is complete, it has the IDs of the applied state and of the proposed batches.
type idIndex struct {
	offsets    map[batch.IDHash]model.Offset // nil until it is needed
	loadedTo   model.Offset                  // the applied IDs below it are in offsets
	isComplete bool
	forgetting bool // a cmdForgetIDs is under way
}

func (x *idIndex) isLoading() bool { return x.offsets != nil && !x.isComplete }

// loadIDs indexes some more of the applied IDs, and asks for a Tick if others remain.
func (m *Machine) loadIDs(h group.Host) {
	x, spans := &m.lead.ids, m.st.ids.spans
	if x.offsets == nil {
		x.offsets = map[batch.IDHash]model.Offset{}
	}
	next, _ := slices.BinarySearchFunc(spans, x.loadedTo+1, func(g idSpan, o model.Offset) int {
		return cmp.Compare(g.end(), o)
	})
	for loaded := 0; next < len(spans) && loaded < maxIDsPerStep; next++ {
		for hash, offset := range spans[next].all() {
			x.offsets[hash] = offset
		}
		loaded += spans[next].len()
		x.loadedTo = spans[next].end()
	}
	x.isComplete = next == len(spans)
	if !x.isComplete {
		m.wake(h, h.Now().Add(time.Nanosecond))
	}
}

// admitWithIDs proposes a batch without its repeats, and reports whether it did. Otherwise it has answered.
func (m *Machine) admitWithIDs(h group.Host, ref group.Ref, v batch.View, req *call.Append, to standing) bool {
	x := &m.lead.ids
	if x.offsets == nil {
		m.loadIDs(h)
	}
	if !x.isComplete {
		h.Reply(ref, nil, throttled(retrySoon, "the partition's new leader is loading its message IDs"))
		return false
	}
	held := len(x.offsets)
	ids := x.add(req.IDs, m.lead.next)
	if err := m.reserveIDs(h, held, ids.fresh.Len()); err != nil {
		h.Probe(probe.IDsFull)
		h.Reply(ref, nil, err)
	} else if m.proposeWithIDs(h, ref, v, req.Start, to, ids) {
		return true
	}
	for i := range ids.fresh.Len() {
		_, hash := ids.fresh.At(i)
		delete(x.offsets, hash)
	}
	return false
}

// add indexes the new IDs of a batch that will be stored from base on.
func (x *idIndex) add(sent batch.IDList, base model.Offset) (ids publishedIDs) {
	ids.fresh = sent
	for i := range sent.Len() {
		index, hash := sent.At(i)
		if first, isRepeat := x.offsets[hash]; isRepeat {
			if ids.repeats == nil { // from here on, the indexes differ
				ids.fresh = slices.Clone(sent.Prefix(i))
			}
			ids.repeats = append(ids.repeats, batch.Repeat{Index: index, Offset: first})
			continue
		}
		index -= uint32(len(ids.repeats))
		x.offsets[hash] = base + model.Offset(index)
		if ids.repeats != nil {
			ids.fresh = ids.fresh.Append(index, hash)
		}
	}
	return ids
}

// reserveIDs refuses new IDs at the limit of the partition or the node.
func (m *Machine) reserveIDs(h group.Host, held, fresh int) *model.Error {
	if fresh == 0 {
		return nil
	}
	// An empty partition takes any batch, which could otherwise never be stored.
	if limit := m.cfg.Limits.MaxIDs; held > 0 && held+fresh > limit {
		return throttled(retryLater, fmt.Sprintf("this partition has reached its limit of %d message IDs within "+
			"the id_window of %v; shorten that, or use more partitions", limit, m.idWindow()))
	}
	return h.ReserveIDs(fresh)
}

func (m *Machine) proposeWithIDs(h group.Host, ref group.Ref, v batch.View, start bool, to standing,
	ids publishedIDs) bool {
	if len(ids.repeats) == int(v.Count()) {
		h.Probe(probe.BatchOfRepeats)
		return m.proposeRepeats(h, ref, v, start, to, ids.repeats)
	}
	if len(ids.repeats) > 0 {
		if v.Compression() != batch.None { // decompressing it would hold up the step
			h.Reply(ref, nil, model.Reasoned(model.FailedPrecondition, call.ReasonDecompress, 0,
				"the batch has repeated IDs, which cannot be removed while it is compressed"))
			return false
		}
		h.Probe(probe.RepeatsRemoved)
		var err error
		v, err = v.Without(ids.repeats)
		if err != nil {
			h.Reply(ref, nil, model.Invalid("batch", "cannot be decoded: %v", err))
			return false
		}
	}
	return m.proposeBatch(h, ref, v, start, to, &ids)
}

// proposeStamped hands a stamped batch to raft, after the announcement of its IDs if it has one.
func (l *leader) proposeStamped(h group.Host, v batch.View, ids *publishedIDs) bool {
	if ids == nil {
		return h.Propose(v)
	}
	untrusted := v.StampFlags()&batch.StampUntrusted != 0
	announcement := wire.Encode(&command{kind: cmdIDs, at: v.AppendTime(), untrusted: untrusted, ids: *ids})
	if !h.ProposePair(announcement, v) {
		return false
	}
	l.push(proposal{data: announcement, kind: cmdIDs}, nobody)
	return true
}

// proposeRepeats answers through the log, because the first messages may not be committed yet.
func (m *Machine) proposeRepeats(h group.Host, ref group.Ref, v batch.View, start bool, to standing,
	repeats []batch.Repeat) bool {
	sent := sentBatchOf(v)
	p := m.propose(h, ref, command{kind: cmdRepeats, sent: sent, start: start, ids: publishedIDs{repeats: repeats}})
	if p == nil {
		h.Reply(ref, nil, throttled(retrySoon, "replication is behind"))
		return false
	}
	p.producer = sent.producer
	p.sent = sent
	p.repeats = repeats
	if sent.producer != 0 {
		m.lead.note(&m.st, p, to)
	}
	return true
}

// answerRetry answers the retry of a batch that its producer's memory still has.
func (m *Machine) answerRetry(h group.Host, ref group.Ref, v batch.View, b *remembered, s standing) {
	// The batch's flags are not remembered, so the topic's present setting stands in for them.
	result := &call.Appended{Base: b.firstOffset(), AppendTime: b.time, Duplicate: true,
		LogAppendTime: usesLogAppendTime(h, m.cfg.Topic)}
	if b.base&hadRepeats != 0 {
		h.Probe(probe.RetryWithRepeats)
		result.Repeats = m.st.ids.repeatsOf(sentBatchOf(v))
		if result.Repeats == nil {
			h.Reply(ref, nil, sequenceError(model.ReasonSequenceTooOld, uint64(s.next),
				"the batch at sequence %d had repeated IDs, and its offsets are no longer remembered", v.Sequence()))
			return
		}
	}
	h.Reply(ref, result, nil)
}

// idWindow is the topic's setting as the log has it, so that a leader with an old catalog forgets nothing early.
func (m *Machine) idWindow() time.Duration {
	return cmp.Or(m.lead.settings.idWindow, model.DefaultIDWindow)
}

// idLifetime is the age at which an ID is forgotten. The clock of a later leader may be ahead by the allowed skew.
func (m *Machine) idLifetime() time.Duration { return m.idWindow() + model.DefaultMaxSkew }

// age is that of the span's newest ID. It never exceeds the log time that has passed.
func (g *idSpan) age(now ages) time.Duration {
	return min(now.of(g.aged, g.last), time.Duration(now.Time-g.last))
}

// proposeForgetIDs proposes to forget the oldest of the IDs whose window has ended, and the old receipts.
func (m *Machine) proposeForgetIDs(h group.Host) {
	l, t := m.lead, &m.st.ids
	if l.ids.forgetting {
		return
	}
	now := l.ages(h)
	c := command{kind: cmdForgetIDs}
	for i, count := 0, 0; i < len(t.spans) && count < maxIDsPerStep; i++ {
		g := &t.spans[i]
		if g.age(now) < m.idLifetime() {
			break
		}
		c.offset = g.end()
		count += g.len()
	}
	for i := range t.receipts {
		r := &t.receipts[i]
		if now.of(r.aged, r.at) < receiptLifetime {
			break
		}
		c.since = r.at + 1
	}
	if c.offset > 0 || c.since > 0 {
		h.Probe(probe.IDsForgotten)
		l.ids.forgetting = m.propose(h, nobody, c) != nil
	}
}

func (m *Machine) applyForgetIDs(h group.Host, c *command) {
	var x idIndex // a follower's is empty
	if m.lead != nil {
		x = m.lead.ids
	}
	before := m.st.ids.count
	m.st.ids.forget(c.offset, c.since, func(g *idSpan) {
		if x.offsets == nil {
			return
		}
		for hash := range g.all() {
			delete(x.offsets, hash)
		}
	})
	if m.lead == nil {
		return
	}
	m.lead.ids.forgetting = false
	if x.isComplete && len(x.offsets) == 0 {
		m.lead.ids = idIndex{} // a map does not shrink
	}
	if before-m.st.ids.count >= maxIDsPerStep { // more may be due
		m.lead.tendAt = h.Now()
		m.wake(h, m.lead.tendAt)
	}
}

// noteIDsDue passes the age and the lifetime of the oldest ID and the oldest receipt to sooner.
func (m *Machine) noteIDsDue(h group.Host, sooner func(passed model.Wall, age time.Duration)) {
	t := &m.st.ids
	if len(t.spans) > 0 {
		g := &t.spans[0]
		sooner(model.Wall(g.age(m.lead.ages(h))), m.idLifetime())
	}
	if len(t.receipts) > 0 {
		r := &t.receipts[0]
		sooner(model.Wall(m.lead.ages(h).of(r.aged, r.at)), receiptLifetime+expireSlack)
	}
}
