package session

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxNamed bounds the messages that one request names one by one.
const maxNamed = 5000

// giveUpAfter is how often an extension, or a nack that may be given up, is tried:
// what it is for comes about by itself when leases end.
const giveUpAfter = 5

// place is where a message lies.
type place struct {
	partition model.Partition
	offset    model.Offset
}

func comparePlaces(a, b place) int {
	return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
}

// claim is what a consumer of a shared subscription knows of a message it holds.
type claim struct {
	delivery   uint64
	generation model.Generation
}

// holding is a message that is buffered or taken.
type holding struct {
	claim
	key uint32 // where keys are kept in order
	// void: an earlier one of its key is being given back. It counts no more, but its
	// lease is extended until that is done, or its end would count an attempt.
	void       bool
	batchLimit batchLimit // as in its Delivery
	// The lease began after pulledAt. response is puller.responses once it has arrived.
	pulledAt model.Mono
	response uint64

	arrivedAt model.Mono
	startedAt model.Mono // 0: it waits for a handler
}

// sharedMessages are the messages of a shared subscription: held, and processed but not
// yet acked.
type sharedMessages struct {
	cfg      *ConsumerConfig
	acks     *ackSchedule
	buffer   *buffer
	handlers *handlers

	held      holdings
	newest    model.Generation // of all pulls
	back      []recall         // where keys are kept in order: nacked since the latest pull was made
	processed []acknowledged
	sent      int // of processed, in the ack under way
	// lowestOnly limits the next ack to the lowest offset of each partition. It follows a throttled ack, whose
	// result does not say which offsets were applied, so that those would otherwise stay queued.
	lowestOnly bool
	// throttled is the generation of which nothing was accepted last, or 0. An ack has one generation,
	// and the message at the cursor may belong to another, so the generations take turns.
	throttled model.Generation
}

// acknowledged is a processed message.
type acknowledged struct {
	place
	claim
	watch *AckWatch // may be nil
}

// named is a message that a request speaks of, by itself.
type named struct {
	place
	claim
	wait   time.Duration // a nack's delay, an extension's length
	detail call.NackDetail
	// unstarted marks a nack that uses no attempt.
	unstarted bool
}

// receive takes in a response. origin has the times and the response number for its messages.
func (m *sharedMessages) receive(r *decodedPull, origin holding) {
	m.displace(r.Delivery, r.ranges)
	for _, ds := range r.ranges {
		m.arriveShared(r.PullResult, ds, origin)
	}
}

// arriveShared takes in what a pull of a shared subscription gave; see displace.
func (m *sharedMessages) arriveShared(p *call.PullResult, ds []Delivery, origin holding) {
	accepted := ds[:0]
	for i := range ds {
		d := &ds[i]
		d.Lease = p.Delivery
		at := place{d.Partition, d.Offset}
		if m.held.get(at) != nil {
			continue // the same pull, made again
		}
		if d.Generation < m.handlers.of(d.Partition).fence {
			continue // it was under way during a seek
		}
		h := origin
		h.claim = claim{d.Lease, d.Generation}
		h.key = m.keyOf(d)
		h.batchLimit = d.batchLimit
		m.held.put(at, h)
		m.buffer.hold(d)
		m.newest = max(m.newest, d.Generation)
		accepted = append(accepted, *d)
	}
	m.buffer.queue.push(accepted)
}

// holds says whether a delivery is the one of its message that counts.
func (m *sharedMessages) holds(d *Delivery) bool {
	h := m.held.get(place{d.Partition, d.Offset})
	return h != nil && h.delivery == d.Lease && !h.void
}

// release forgets that a message is held; false: another delivery of it is, or none.
func (m *sharedMessages) release(d *Delivery) bool {
	if !m.holds(d) {
		return false
	}
	m.held.remove(place{d.Partition, d.Offset})
	return true
}

// begin is Consumer.Begin.
func (m *sharedMessages) begin(d *Delivery) bool {
	if m.holds(d) {
		return true
	}
	m.buffer.unhold(d)
	return false
}

// holdingOf returns nil if no delivery of the message is held.
func (m *sharedMessages) holdingOf(d *Delivery) *holding {
	return m.held.get(place{d.Partition, d.Offset})
}

// processedShared makes a message's ack due. It counts even if the lease has ended
// meanwhile, unless keys are kept in order: then one before it may have come back.
func (m *sharedMessages) processedShared(now model.Mono, d *Delivery, watch *AckWatch) bool {
	m.buffer.unhold(d)
	if !m.release(d) && m.cfg.KeyOrdered {
		return false
	}
	ack := acknowledged{place: place{d.Partition, d.Offset}, claim: claim{d.Lease, d.Generation}, watch: watch}
	m.processed = append(m.processed, ack)
	if m.acks.request.err != nil && m.acks.request.err.Reason == model.ReasonThrottled {
		// This ack may be the one that makes room, and its lease could expire during the backoff.
		m.acks.request.at = min(m.acks.request.at, now.Add(m.cfg.AckInterval))
	}
	m.acks.add(now, 1)
	// The broker may have delivered this retry in isolation, and then sends nothing more until it has the ack.
	if d.Attempt > 1 && m.buffer.held == 0 {
		m.acks.flush(now)
	}
	return true
}

// giveBack forgets a taken message. It reports whether the message counted, and so needs a nack.
func (m *sharedMessages) giveBack(d *Delivery) bool {
	m.buffer.unhold(d)
	if !m.release(d) {
		return false
	}
	m.recall(d)
	return true
}

// dropBuffered forgets the messages that were not taken.
func (m *sharedMessages) dropBuffered() {
	m.buffer.drop(func(d *Delivery) bool {
		m.release(d)
		return true
	})
}

// claimed lists what is held, to be extended.
func (m *sharedMessages) claimed() (offsets []call.PartitionOffset, deliveries []uint64) {
	for at, h := range m.held.all {
		if len(offsets) == maxNamed {
			break
		}
		offsets = append(offsets, call.PartitionOffset{Partition: at.partition, Offset: at.offset})
		deliveries = append(deliveries, h.delivery)
	}
	if !m.cfg.Handover || !m.cfg.KeyOrdered {
		return offsets, deliveries
	}
	// If the lease of a processed message ended before its ack, the held ones of its key would come back with it.
	for _, a := range m.processed[:min(len(m.processed), maxNamed-len(offsets))] {
		if m.held.get(a.place) == nil {
			offsets = append(offsets, call.PartitionOffset{Partition: a.partition, Offset: a.offset})
			deliveries = append(deliveries, a.delivery)
		}
	}
	return offsets, deliveries
}

// fillAck acks what was processed of the oldest generation whose turn it is, the lowest
// offsets of each partition first.
func (m *sharedMessages) fillAck(r *call.Ack) {
	slices.SortFunc(m.processed, func(a, b acknowledged) int {
		return cmp.Or(cmp.Compare(a.generation, b.generation), comparePlaces(a.place, b.place))
	})
	turn := slices.IndexFunc(m.processed, func(a acknowledged) bool { return a.generation > m.throttled })
	r.Generation = m.processed[max(turn, 0)].generation
	r.Offsets = make([]call.PartitionOffset, 0, min(len(m.processed), maxNamed))
	sent, rest := m.processed[:0], []acknowledged(nil)
	for _, a := range m.processed {
		partitionNamed := len(sent) > 0 && sent[len(sent)-1].partition == a.partition
		if a.generation != r.Generation || len(sent) == maxNamed || (m.lowestOnly && partitionNamed) {
			rest = append(rest, a)
			continue
		}
		sent = append(sent, a)
		r.Offsets = append(r.Offsets, call.PartitionOffset{Partition: a.partition, Offset: a.offset})
		if m.cfg.Handover && m.cfg.KeyOrdered {
			r.Deliveries = append(r.Deliveries, a.delivery)
		}
	}
	m.processed, m.sent, m.acks.hasMore = append(sent, rest...), len(sent), len(rest) > 0
}

// ackedShared handles an ack's answer. Those that may succeed later are kept.
func (m *sharedMessages) ackedShared(now model.Mono, b *backoff, r *call.AckCallResult, err *model.Error) {
	sent := m.processed[:m.sent]
	var again []acknowledged
	why, throttled, fenced := err, false, map[model.Partition]model.Generation{}
	for _, a := range sent {
		bad := err
		if bad == nil {
			bad = partitionResult(r, a.partition)
		}
		switch {
		case bad == nil || m.acks.givesUp():
		case judge(bad) != final:
			again, why = append(again, a), bad
			throttled = throttled || bad.Reason == model.ReasonThrottled
			continue
		case bad.Reason == model.ReasonFenced:
			fenced[a.partition] = a.generation
			m.handlers.ackFenced(a.partition, a.generation)
		case bad.Reason == model.ReasonLeaseEnded:
			m.handlers.needsHeartbeat = true // its response says which held messages have come back too
		}
		a.watch.resolve(bad)
	}
	if len(fenced) > 0 { // a seek came between
		m.disclaim(func(at place, h *holding) bool { return h.generation <= fenced[at.partition] })
	}
	stalled := throttled && m.lowestOnly && len(again) == len(sent)
	m.lowestOnly = throttled && !m.lowestOnly
	switch {
	case stalled:
		m.throttled = sent[0].generation
	case !throttled:
		m.throttled = 0
	}
	m.processed, m.sent = slices.Replace(m.processed, 0, m.sent, again...), 0
	if len(again) > 0 {
		m.acks.request.failed(now, b, why)
	} else {
		m.acks.request.succeeded()
	}
	if throttled && (!stalled || m.acks.unacked > 0) {
		m.acks.request.at = now // the next ack differs from the refused one
	}
	switch {
	case len(m.processed) == 0:
		m.acks.due = model.Never
	case len(again) > 0 || m.acks.hasMore:
		m.acks.due = min(m.acks.due, now)
	default:
		m.acks.due = min(m.acks.due, now.Add(m.cfg.AckInterval))
	}
}
