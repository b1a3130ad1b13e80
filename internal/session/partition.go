package session

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// outgoing is a batch on its way. Once sent, its messages and sequence are fixed.
type outgoing struct {
	ordinal    uint64 // among the partition's batches, once sent
	messages   []pending
	bytes      int        // of the whole batch, before compression
	since      model.Mono // its first message's
	newest     uint64     // the highest number of its messages
	due        model.Mono // end of lingering
	mapVersion uint32     // 0: the partition is named
	ids        idUse

	sent      bool
	sequence  model.Sequence
	id        uint64     // of the request under way, 0: none
	retryAt   model.Mono // after a failed attempt
	failures  int
	open      bool // some attempt may have been appended, or may be yet
	start     bool // go on although the partition forgot this producer
	rechecked bool // the topic was read again because of this batch
	lastErr   *model.Error
}

// idUse says what is to become of the IDs in a batch. A request can ask for only one of the two.
type idUse uint8

const (
	deduplicatedIDs idUse = 1 << iota
	copiedIDs
)

func idUseOf(m *batch.Message) idUse {
	switch {
	case m.ID() == "":
		return 0
	case m.IsCopy:
		return copiedIDs
	}
	return deduplicatedIDs
}

func (b *outgoing) maybe() bool { return b.open || b.id != 0 }

// pin keeps messages with a key in the partition they were once sent to, though the batch
// starts anew: by a newer partition count, later ones of the key may have gone elsewhere.
func (b *outgoing) pin(to model.Partition) {
	for i := range b.messages {
		if m := &b.messages[i]; len(m.msg.PlacementKey()) > 0 && !m.named {
			m.named, m.pinned, m.to = true, true, to
		}
	}
}

// partition is a producer's state towards one partition.
//
// queue holds sealed batches, oldest first: first those sent, by sequence, then
// those never sent. After a failed attempt the partition recovers: only the
// oldest batch is sent, until it is acknowledged, for what follows it would be
// refused as a gap. When a batch that was sent is given up, its sequence is a
// hole that nothing may fill with other messages: the partition resets, that is
// waits for its requests under way and goes on at sequence 0 of a newer epoch.
//
// Requests that overtake each other on the way are refused as gaps and sent
// twice. So the window, how many may be under way, halves at a gap and grows by
// one after every windowStep batches in order.
type partition struct {
	number model.Partition
	identity
	sequence   model.Sequence // of the next batch sent for the first time
	batches    uint64         // sent for the first time so far
	queue      []*outgoing
	filling    *outgoing // open for more messages
	inFlight   int
	window     int // 1 up to the configured number in flight
	smooth     int // batches acknowledged since the last gap or growth
	recovering bool
	resetting  bool
	away       bool   // its leader does not answer: messages without a key go elsewhere
	pausedAt   uint64 // the last request ID before a pause; 0: not paused
}

// windowStep is how many batches in order make the window grow.
const windowStep = 64

// next is the batch to be sent next and when; Never if that depends on an answer.
func (q *partition) next(p *Producer) (*outgoing, model.Mono) {
	if q.resetting || q.inFlight >= q.window || (q.epoch == 0 && !p.cfg.NoProducer) {
		return nil, model.Never
	}
	if q.pausedAt != 0 || p.recreated != nil {
		return nil, model.Never
	}
	for i, b := range q.queue {
		switch {
		case b.id != 0:
			continue
		case q.recovering && i > 0:
			return nil, model.Never
		case b.sent:
			return b, b.retryAt
		case q.recovering || q.stretched() || q.id != p.id:
			return nil, model.Never
		}
		return b, 0
	}
	switch {
	case q.filling == nil || q.recovering || q.stretched() || q.id != p.id:
		return nil, model.Never
	case p.flush:
		return q.filling, 0
	case q.inFlight >= maxUnfilled, q.inFlight > 0 && len(p.flights) >= busyRequests:
		return nil, model.Never
	}
	return q.filling, q.filling.due
}

// maxUnfilled is how many requests of a partition may be under way when a batch that
// is not full is sent: beyond it the batch fills until an answer comes. Each request
// takes its turn at processors and disks, so many small ones are slower than few, for
// all of them; a message waits here for less than a third of a request's time.
const maxUnfilled = 3

// busyRequests is the number of requests in flight, over all partitions, from which the other
// partitions keep the nodes busy. A partial batch then waits for all responses of its partition.
const busyRequests = 4

// saturatedRequests is the number of requests in flight, over all partitions, from which only full batches are
// sent. More bytes in flight let the nodes write more per fsync, but more small requests would only add cost.
const saturatedRequests = 64

// maxStretch bounds how many batches go out after one that is not decided yet. A
// partition remembers the last model.ProducerMemory batches of a producer: the
// retry of an older one could not be told from a new one any more.
const maxStretch = model.ProducerMemory / 2

func (q *partition) stretched() bool {
	return len(q.queue) > 0 && q.queue[0].sent && q.batches-q.queue[0].ordinal >= maxStretch
}

func (q *partition) seal() {
	q.queue = append(q.queue, q.filling)
	q.filling = nil
}

func (q *partition) all() []*outgoing {
	if q.filling == nil {
		return q.queue
	}
	return append(slices.Clone(q.queue), q.filling)
}

func (q *partition) oldest() *outgoing {
	if len(q.queue) > 0 {
		return q.queue[0]
	}
	return q.filling
}

func (q *partition) remove(b *outgoing) {
	if b == q.filling {
		q.filling = nil
		return
	}
	i := slices.Index(q.queue, b)
	assert.That(i >= 0, "a batch is removed from its partition once")
	if i == 0 {
		q.recovering = false // whatever the oldest was waited for, it is decided
	}
	q.queue = slices.Delete(q.queue, i, i+1)
}

// takeUnsent takes away the messages whose partition is not pinned yet.
func (q *partition) takeUnsent() []pending {
	var out []pending
	keep := q.queue[:0]
	for _, b := range q.all() {
		if b.sent {
			keep = append(keep, b)
			continue
		}
		out = append(out, b.messages...)
	}
	clear(q.queue[len(keep):])
	q.queue, q.filling = keep, nil
	return out
}

// send makes the request of a batch's next attempt.
func (p *Producer) send(now model.Mono, q *partition, b *outgoing) Send {
	if b == q.filling {
		q.seal()
		if b.messages[len(b.messages)-1].to == p.sticky {
			p.rotate()
		}
	}
	if !b.sent {
		b.sent = true
		b.ordinal = q.batches
		q.batches++
		b.sequence = q.sequence
		q.sequence += model.Sequence(len(b.messages))
	}
	p.scratch = slices.Grow(p.scratch, len(b.messages))
	messages := p.scratch[:len(b.messages)]
	defer clear(messages)
	for i := range messages {
		messages[i] = b.messages[i].msg
	}
	o := batch.Options{MapVersion: b.mapVersion, Compression: p.cfg.Compression, Pack: p.cfg.Pack}
	if p.cfg.Buffer != nil {
		o.Buffer = p.cfg.Buffer(b.bytes)
	}
	if !p.cfg.NoProducer {
		o.Producer, o.Epoch, o.Sequence = q.id, q.epoch, b.sequence
	}
	b.id = p.nextID()
	q.inFlight++
	p.flights[b.id] = flight{q, b}
	left := b.since.Add(p.cfg.DeliveryTimeout).Sub(now)
	return Send{
		ID: b.id, Deadline: min(p.cfg.TryTimeout+p.uploadTime(), left),
		Call: &call.PublishBatch{
			Topic: p.cfg.Topic, TopicID: p.topicID, Partition: q.number, Batch: batch.Encode(messages, o), Start: b.start,
			KeyHash: p.keyHash, Deduplicate: b.ids == deduplicatedIDs,
		},
		Route: Route{Topic: p.cfg.Topic, Partition: q.number, HasPartition: true},
	}
}

// published is the good end of a batch.
func (p *Producer) published(q *partition, b *outgoing, r *call.PublishBatchResult) {
	if !slices.Contains(q.queue, b) {
		return // given up before; its outcome said that it may have been appended
	}
	q.remove(b)
	q.away = false
	if q.smooth++; q.smooth >= windowStep {
		q.window, q.smooth = min(q.window+1, p.cfg.InFlight), 0
	}
	p.outcomes = slices.Grow(p.outcomes, len(b.messages))
	for i, m := range b.messages {
		offset, isRepeat := batch.Locate(i, r.Base, r.Repeats)
		p.outcome(m, Outcome{Partition: q.number, Offset: offset, Duplicate: r.Duplicate || isRepeat})
	}
	if len(p.spare) < p.cfg.MaxRequests {
		clear(b.messages)
		p.spare, b.messages = append(p.spare, b.messages[:0]), nil
	}
}

// refusedOrOpen handles an attempt that brought no offset.
func (p *Producer) refusedOrOpen(now model.Mono, q *partition, b *outgoing, err *model.Error) {
	at := slices.Index(q.queue, b)
	if at < 0 {
		return
	}
	b.lastErr = err
	b.failures++
	how := judge(err)
	if err.Reason == model.ReasonSequenceGap || err.Reason == model.ReasonSequenceUnknown {
		how = refused // the producer mends these itself
	}
	b.open = b.open || how == open
	if err.Reason == model.ReasonSequenceUnknown && at == 0 {
		p.pause(q) // going on in a recreated topic would put keys in the wrong partition
	}
	switch {
	case err.Reason == model.ReasonFenced:
		p.fail(err)
		return
	case suggestsRecreation(err) && !b.rechecked:
		b.rechecked = true
		q.recovering = true
		p.pause(q)
		return
	case how == final, how == open && p.cfg.NoProducer:
		q.remove(b)
		if how == open {
			err = model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
				"the request got no response and is not retried because idempotence is off: %s", err.Error())
		}
		p.drop(q, b, err)
		// SEQUENCE_TOO_OLD leaves no hole: the sequence was appended long ago.
		if !p.cfg.NoProducer && err.Reason != model.ReasonSequenceTooOld {
			q.resetting = true
		}
		if isUnknownID(err) && q.id == p.id {
			p.more = true
		}
		return
	case err.Reason == model.ReasonSequenceUnknown && at == 0 && b.open:
		// All before this batch was acknowledged, and the partition knows nothing of it:
		// it forgot the producer, or is that of a topic made anew. Whether the batch was
		// there nobody can say any more.
		q.remove(b)
		p.drop(q, b, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
			"an attempt got no response, and the partition no longer knows this producer: %s", err.Error()))
		q.resetting = true
		return
	}
	if err.Reason == model.ReasonSequenceGap && !q.recovering {
		q.window, q.smooth = max(q.window/2, 1), 0
	}
	q.recovering = true
	b.retryAt = now.Add(p.backoff.after(b.failures, err))
	switch err.Reason {
	case model.ReasonSequenceGap, model.ReasonSequenceUnknown:
		// Overtaken by a batch behind it: wait for the oldest, not for the clock.
		if at > 0 || b.failures == 1 {
			b.retryAt = now
		}
		// The partition forgot this producer. All before this batch was
		// acknowledged, and no attempt of it can have been appended: starting
		// anew here loses nothing and repeats nothing.
		b.start = b.start || (err.Reason == model.ReasonSequenceUnknown && at == 0 && !b.open)
	case model.ReasonStaleMap:
		// The batch was sent, so its partition stays; named, it needs no map.
		b.mapVersion = 0
		p.stale = true
	default:
		p.evade(q)
	}
}

// evade has messages without a key go where something goes on.
func (p *Producer) evade(q *partition) {
	if q.away {
		return
	}
	q.away = true
	if p.sticky == q.number {
		p.rotate()
	}
	for _, m := range q.takeUnsent() {
		p.assign(m)
	}
}

// drop gives a batch up.
func (p *Producer) drop(q *partition, b *outgoing, err *model.Error) {
	for _, m := range b.messages {
		p.outcome(m, Outcome{Partition: q.number, Err: err, Maybe: b.maybe()})
	}
}

// settle brings a partition without an epoch, with a former ID or with a hole in its
// sequences onto the newest identity, once nothing of it is under way.
func (p *Producer) settle(q *partition) {
	if p.cfg.NoProducer || p.fatal != nil {
		return
	}
	if q.epoch == 0 {
		q.identity = p.identity
	}
	hasSentBatch := len(q.queue) > 0 && q.queue[0].sent
	if q.id != p.id && !hasSentBatch {
		q.resetting = true
	}
	if !q.resetting || q.inFlight > 0 {
		return
	}
	for _, b := range slices.Clone(q.queue) {
		if b.sent && b.open {
			// It came after the hole, or filled it: only the partition knows.
			q.remove(b)
			p.drop(q, b, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, 0,
				"an earlier batch failed, and this one may have been appended: %s", b.lastErr.Error()))
			continue
		}
		if b.sent {
			b.pin(q.number)
		}
		b.sent, b.start, b.retryAt = false, false, 0
	}
	if !p.newerIdentity(q) {
		return
	}
	q.identity, q.sequence = p.identity, 0
	q.recovering, q.resetting = false, false
}

// tooLate is the error for a message whose delivery timeout has passed; b is its batch, if any.
func (p *Producer) tooLate(b *outgoing) *model.Error {
	why := "no attempt was possible"
	if b != nil && b.lastErr != nil {
		why = "last error: " + b.lastErr.Error()
	} else if err := p.setupErr(); err != nil {
		why = "last error: " + err.Error()
	} else if b != nil && b.sent {
		why = "the leader did not respond"
	}
	if b != nil && b.maybe() {
		return model.Reasoned(model.DeadlineExceeded, model.ReasonUnknownOutcome, 0,
			"not acknowledged within %v, and it may have been appended; %s", p.cfg.DeliveryTimeout, why)
	}
	return model.Errorf(model.DeadlineExceeded, "not published within %v; %s", p.cfg.DeliveryTimeout, why)
}
