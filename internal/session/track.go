package session

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// orderedMessages knows which messages of an ordered subscription count, and how far each partition can be acked.
type orderedMessages struct {
	cfg      *ConsumerConfig
	sequence *pullSequence
	acks     *ackSchedule
	buffer   *buffer
	handlers *handlers

	tracks    map[model.Partition]*track
	order     []*track // tracks by partition
	lastTrack *track   // spares most messages two lookups in tracks
	acking    []acking // what the ack under way says
	watches   []*AckWatch
}

// track is what a consumer knows about one partition in ordered mode. Each unacked message below received is in
// handed, or below upTo.
type track struct {
	partition  model.Partition
	fence      model.Generation // pulls of generations below it delivered nothing that counts
	received   model.Offset     // the end of what was accepted under this fence
	generation model.Generation // of the latest pull that was accepted
	// handed holds what was accepted and is not yet ackable, in order.
	handed []handed

	ackable    bool // upTo is to be acked, with ackedBy
	upTo       model.Offset
	generated  model.Generation // at which upTo was reached
	processing int
	isolated   bool       // since a redelivery, each range has held one message
	startedAt  model.Mono // of its latest message

	deaf        int    // nacks queued or under way
	nack        uint64 // the sequence of the last one, until a pull restarts
	continuedBy uint64 // the number of the latest pull whose messages are accepted
}

type handed struct {
	offset    model.Offset
	pull      pullTag
	processed bool
}

// isOpen reports whether h is that delivery, and is not processed.
func (h *handed) isOpen(d *Delivery) bool {
	return h.offset == d.Offset && h.pull == d.pull && !h.processed
}

// findTrack returns nil for a partition that has delivered nothing.
func (m *orderedMessages) findTrack(n model.Partition) *track {
	if m.lastTrack == nil || m.lastTrack.partition != n {
		m.lastTrack = m.tracks[n]
	}
	return m.lastTrack
}

func (m *orderedMessages) track(n model.Partition) *track {
	t := m.tracks[n]
	if t == nil {
		t = &track{partition: n}
		m.tracks[n] = t
		at, _ := slices.BinarySearchFunc(m.order, n, func(t *track, n model.Partition) int {
			return int(t.partition) - int(n)
		})
		m.order = slices.Insert(m.order, at, t)
	}
	return t
}

// open finds a delivery among what is handed out and not processed; below 0: it
// was taken before a seek, before the partition went to another, or before a nack
// of an earlier one, and counts no more.
func (t *track) open(d *Delivery) int {
	i, ok := 0, len(t.handed) > 0 && t.handed[0].offset == d.Offset
	if !ok {
		i, ok = slices.BinarySearchFunc(t.handed, d.Offset, func(h handed, o model.Offset) int {
			return cmp.Compare(h.offset, o)
		})
	}
	if !ok || !t.handed[i].isOpen(d) {
		return -1
	}
	return i
}

// newest returns the latest generation that has delivered a message.
func (m *orderedMessages) newest() (g model.Generation) {
	for _, t := range m.order {
		g = max(g, t.generation)
	}
	return g
}

// noteTaken precedes the removal of the first messages from the buffer's queue.
func (m *orderedMessages) noteTaken(count int) {
	// Each run is a part of one range, and so of one partition.
	for i, left := 0, count; left > 0; i++ {
		run := m.buffer.queue.runs[i]
		n := min(left, len(run))
		m.tracks[run[0].Partition].processing += n
		left -= n
	}
}

// begin is Consumer.Begin.
func (m *orderedMessages) begin(d *Delivery) bool {
	t := m.findTrack(d.Partition) // there is one: the message was taken
	if t.open(d) >= 0 {
		return true
	}
	t.processing--
	m.buffer.unhold(d)
	return false
}

// skipIfMoving forgets a taken message and those after it, if their partition is moving to another member.
func (m *orderedMessages) skipIfMoving(d *Delivery) bool {
	if m.handlers.of(d.Partition).handover == 0 {
		return false
	}
	t := m.tracks[d.Partition]
	t.processing--
	m.buffer.unhold(d)
	m.dropFrom(t, d.Offset)
	return true
}

func (m *orderedMessages) processedOrdered(now model.Mono, d *Delivery, watch *AckWatch) bool {
	t := m.findTrack(d.Partition)
	if t == nil || t.processing == 0 {
		return false
	}
	t.processing--
	m.buffer.unhold(d)
	i := t.open(d)
	if i < 0 {
		return false
	}
	if watch != nil {
		m.watches = append(m.watches, watch)
	}
	t.handed[i].processed = true
	m.advance(now, t)
	// The broker sends nothing more until it has the ack of a message that it delivered in isolation.
	// The messages after a redelivered one are isolated too, and arrive one at a time.
	isolatedIsDone := t.isolated && len(t.handed) == 0
	if isolatedIsDone || len(m.watches) > 0 {
		m.acks.flush(now)
	}
	return true
}

// advance makes ackable what has nothing unprocessed before it.
func (m *orderedMessages) advance(now model.Mono, t *track) {
	n := 0
	for n < len(t.handed) && t.handed[n].processed {
		t.upTo, t.generated, t.ackable = t.handed[n].offset+1, t.generation, true
		n++
	}
	if n == 0 {
		return
	}
	t.handed = t.handed[n:]
	m.acks.add(now, n)
}

// giveBack forgets a taken message and those after it. It reports whether the message counted, and so needs a nack.
func (m *orderedMessages) giveBack(d *Delivery) bool {
	t := m.tracks[d.Partition]
	if t == nil || t.processing == 0 {
		return false
	}
	t.processing--
	m.buffer.unhold(d)
	if t.open(d) < 0 {
		return false
	}
	m.dropFrom(t, d.Offset)
	t.deaf++
	return true
}

// nacked follows the nack with the given sequence, which has succeeded or was given up.
func (m *orderedMessages) nacked(messages []named, sequence uint64, hasFailed bool) {
	for _, n := range messages {
		t := m.tracks[n.partition]
		assert.That(t != nil && t.deaf > 0, "a queued nack is counted in its partition")
		t.deaf--
		t.nack = sequence
	}
	m.sequence.restart = m.sequence.restart || hasFailed
}

// leased names the last message held of each partition: with it, the leases of
// all before it are extended, for as long as this consumer works on them.
func (m *orderedMessages) leased() (out []call.PartitionOffset) {
	for _, t := range m.order {
		if n := len(t.handed); n > 0 {
			out = append(out, call.PartitionOffset{Partition: t.partition, Offset: t.handed[n-1].offset})
		}
	}
	return out
}

// acking is one partition's share of the ack under way.
type acking struct {
	track      *track
	upTo       model.Offset
	generation model.Generation
}

// fillAck acks what is ackable of one generation, the oldest: an ack carries
// the generation of the pull that delivered, and has room for one. The rest
// follows when this one is answered.
func (m *orderedMessages) fillAck(r *call.Ack) {
	for _, t := range m.order {
		if t.ackable && (r.Generation == 0 || t.generated < r.Generation) {
			r.Generation = t.generated
		}
	}
	m.acking, m.acks.hasMore = m.acking[:0], false
	for _, t := range m.order {
		switch {
		case !t.ackable:
		case t.generated != r.Generation:
			m.acks.hasMore = true
		default:
			r.UpTo = append(r.UpTo, call.PartitionOffset{Partition: t.partition, Offset: t.upTo})
			m.acking = append(m.acking, acking{t, t.upTo, r.Generation})
		}
	}
}

// acked handles an ack's answer, partition by partition.
func (m *orderedMessages) acked(now model.Mono, b *backoff, r *call.AckCallResult, err *model.Error) {
	again, why := false, err
	for i := range m.acking {
		a := &m.acking[i]
		bad := err
		if bad == nil {
			bad = partitionResult(r, a.track.partition)
		}
		if m.ackedOne(a, bad) {
			again, why = true, bad
		} else {
			m.resolveWatches(a, bad)
		}
	}
	if again {
		m.acks.request.failed(now, b, why)
	} else {
		m.acks.request.succeeded()
	}
	if again || m.acks.hasMore {
		m.acks.due = min(m.acks.due, now)
	}
	m.cancelEmptyAck()
}

// cancelEmptyAck follows a change that may have left nothing to ack.
func (m *orderedMessages) cancelEmptyAck() {
	if !slices.ContainsFunc(m.order, func(t *track) bool { return t.ackable }) {
		m.acks.due = model.Never
	}
}

// ackedOne notes one partition's result and says whether to ack it again.
func (m *orderedMessages) ackedOne(a *acking, err *model.Error) (again bool) {
	t := a.track
	switch {
	case err == nil || m.acks.givesUp():
	case judge(err) != final:
		return true
	case err.Reason == model.ReasonFenced:
		m.fenceTrack(t, a.generation+1)
		m.handlers.ackFenced(t.partition, a.generation)
	default:
		// Without a fence, the coordinator continues behind what it has delivered.
		m.resetTrack(t)
		m.sequence.restart = true
	}
	if t.upTo == a.upTo && t.generated == a.generation {
		t.ackable = false
	}
	return false
}
