package session

import (
	"math/rand/v2"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/batchlimit"
	"github.com/tapedeck/tapedeck/internal/prefetch"
)

// ConsumerConfig is fixed for a consumer's life. Zero fields take the default.
type ConsumerConfig struct {
	Subscription string // topic/name
	// Member names this consumer within the subscription; empty: the broker
	// names it. A static member that comes back within its session keeps its place:
	// Leave acks what is due and ends without ending the session.
	Member model.MemberID
	Static bool
	// Shared is the subscription's mode: messages are acked one by one.
	Shared bool
	// KeyOrdered is the subscription's too, in mode shared: what follows a message
	// of its key is given back with it.
	KeyOrdered bool
	// Started is when this process began: of two that use one name the later one is
	// served. 0: the broker cannot tell them apart.
	Started model.Wall

	MaxMessages uint32        // of one pull, 1,000
	MaxBytes    uint32        // of one pull, 4 MiB; less on a slow link
	Wait        time.Duration // of one pull when there is nothing, 5 s; negative: none
	MaxBuffered int           // messages held and not yet processed, 2,000; in mode shared 5,000 at most
	LowMark     int           // pulls again below it, half of MaxBuffered

	// MaxBufferedBytes bounds the uncompressed size of the messages held, 64 MiB. MaxBytes is lowered
	// to a quarter of it. Responses that are larger than MaxBytes and than the one before can exceed it.
	MaxBufferedBytes int

	AckInterval    time.Duration // from the first processed message to the ack, 100 ms; negative: none
	AckMessages    int           // processed messages that make an ack due at once, a quarter of MaxBuffered; 500 to 2,500
	SessionTimeout time.Duration // the subscription's; heartbeats come each third of it, 10 s
	TryTimeout     time.Duration // of one request, beside Wait, 5 s
	MinBackoff     time.Duration // 20 ms
	MaxBackoff     time.Duration // 2 s
	Seed           uint64        // of jitter

	Unpack batch.Unpack // nil: packed batches are an error

	// Concurrency is the number of messages that the driver processes at once. LowMark is
	// raised to it, so that no handler is idle while the buffer has room.
	Concurrency int

	// Handover makes the consumer take part in handovers and, in ordered mode, in flow control. The driver must then
	// carry call.MemberHeartbeat, call Start before it handles a message, and stop handlers at their HandlerDeadline.
	Handover bool
	// Prefetch limits the messages that wait for a handler to about two seconds of work, within MaxBuffered. In shared
	// mode, those that wait much longer are given back. It needs Handover, and the driver must call BeginCall and EndCall.
	Prefetch bool
	// MaxAttempts is the subscription's limit, or 0. Only HandleBatchesOf needs it.
	MaxAttempts uint32
	// SubscriptionID makes the consumer fail if the name comes to mean another subscription. 0: it goes on.
	SubscriptionID model.SubscriptionID
}

func (c ConsumerConfig) withDefaults() ConsumerConfig {
	def(&c.MaxMessages, 1000)
	def(&c.MaxBytes, 4<<20)
	def(&c.Wait, 5*time.Second)
	def(&c.MaxBuffered, 2000)
	if c.Shared { // a heartbeat names each message whose lease it extends
		c.MaxBuffered = min(c.MaxBuffered, maxNamed)
	}
	def(&c.LowMark, max(c.MaxBuffered/2, 1))
	def(&c.AckInterval, 100*time.Millisecond)
	def(&c.AckMessages, max(min(c.MaxBuffered, model.DefaultInFlight)/4, 500))
	def(&c.SessionTimeout, model.DefaultSessionTimeout)
	def(&c.TryTimeout, 5*time.Second)
	def(&c.MinBackoff, 20*time.Millisecond)
	def(&c.MaxBackoff, 2*time.Second)
	def(&c.MaxBufferedBytes, 64<<20)
	c.MaxBytes = uint32(min(int64(c.MaxBytes), int64(max(c.MaxBufferedBytes/(maxAhead+1), 1))))
	c.Wait = max(c.Wait, 0)
	c.AckInterval = max(c.AckInterval, 0)
	c.LowMark = min(max(c.LowMark, c.Concurrency), c.MaxBuffered)
	return c
}

// Delivery is a message handed out.
type Delivery struct {
	// The order of the fields keeps it at 128 bytes.

	Partition  model.Partition
	Attempt    uint32 // from 1, as far as the broker counts it
	Offset     model.Offset
	Message    batch.Message
	AppendTime model.Wall
	Generation model.Generation // of the pull that delivered it
	Lease      uint64           // mode shared: names this delivery
	pull       pullTag          // mode ordered
	batchLimit batchlimit.Limit
	started    bool // Start has admitted it
	running    bool // it is started, and in an order with others
}

// pullTag tells the deliveries of one offset apart. It is the low half of their pull's number.
type pullTag uint32

// Consumer is one member of a subscription.
type Consumer struct {
	pullTimeout pullTimeout
	pullSize    pullSize
	overlap     overlap
	heartbeat   heartbeat
	handlers    handlers
	watches     []*AckWatch // ordered mode
	beatNow     bool        // the next heartbeat does not wait for its interval
	responses   uint64      // to pulls, that were taken in

	cfg     ConsumerConfig
	backoff backoff
	lastID  uint64
	member  model.MemberID

	pull      task
	pulledAt  model.Mono // when the pull under way was made
	empties   int        // pulls in a row that brought nothing and did not wait
	sequence  uint64     // of the pull under way or next, from 1
	restart   bool       // the next pull is 1 again: from the cursors
	begun     bool       // Poll was called
	ousted    bool       // the member is not this consumer's: nothing may keep its session alive, or end it
	beat      task
	plain     bool       // the next heartbeat extends no lease: the last one was refused
	lastBeat  model.Mono // when the last request that renewed the session was made
	ack       task
	acking    []acking // what the ack under way says
	pulls     uint64   // made
	pulling   uint64   // of them, the one under way; overlap holds those after it
	nack      task
	nacks     []named // to be given back
	nacking   int     // of them, in the nack under way
	nackings  uint64  // the number of the latest nack
	extend    task
	extends   []named // to be extended by request
	extending int
	claims    claims           // mode shared
	recalls   uint64           // see Recalls
	newest    model.Generation // mode shared: of all pulls
	ackMore   bool             // something ackable did not fit into it
	leave     task
	leaving   bool
	left      bool
	cancelAt  model.Mono // when the pull under way is given up, leaving; Never: it was, or there is none

	buffer  deliveryQueue
	tracks  map[model.Partition]*track
	order   []*track     // tracks by partition
	held    int          // received and not processed: buffered or taken
	unacked int          // processed since the last ack was made
	ackDue  model.Mono   // Never: nothing to ack
	skipped []call.Range // told by the broker, for the driver to report
	cancels []uint64
	failure *model.Error // why pulls keep failing
	fatal   *model.Error
	// recreated says that a pull has joined a new subscription of the same name.
	recreated bool
	gaveUpAck bool // while leaving
	// firstPulledAt is pulledAt of the first attempt, whose messages a later one can bring.
	firstPulledAt model.Mono
	droppedAtPull uint64 // pulls at the last Drop
	lastTrack     *track // spares most messages two lookups in tracks

	heldBytes   int // of the messages that held counts
	pulledBytes int // of the messages of the last response
	flow        flow
	waiting     waitingMessages
	limiter     *batchlimit.Limiter // nil without HandleBatchesOf
	drain       *drain              // nil before Drain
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

// NewConsumer makes a consumer; its first Poll pulls.
func NewConsumer(cfg ConsumerConfig) *Consumer {
	cfg = cfg.withDefaults()
	c := &Consumer{
		cfg: cfg, backoff: newBackoff(cfg.MinBackoff, cfg.MaxBackoff, cfg.Seed), member: cfg.Member,
		sequence: 1, tracks: map[model.Partition]*track{}, ackDue: model.Never, pullSize: newPullSize(cfg.MaxBytes),
		cancelAt: model.Never, nackings: rand.New(rand.NewPCG(cfg.Seed, 0x6e61636b)).Uint64() >> 1,
	}
	if cfg.Prefetch && cfg.Handover {
		c.waiting.speed = prefetch.New(cfg.Concurrency, 1)
	}
	return c
}

// SetSessionTimeout changes how often heartbeats come: the subscription's settings have
// changed.
func (c *Consumer) SetSessionTimeout(d time.Duration) { c.cfg.SessionTimeout = d }

// Member is this consumer's id; empty until the broker has named it.
func (c *Consumer) Member() model.MemberID { return c.member }

// Err is why nothing will be delivered any more; nil while there is hope.
func (c *Consumer) Err() *model.Error { return c.fatal }

// Trouble is why the latest pull failed; nil after one that did not.
func (c *Consumer) Trouble() *model.Error { return c.failure }

// Left says that Leave is done and nothing more is to be sent.
func (c *Consumer) Left() bool { return c.left }

// Held is the number of messages received and not processed.
func (c *Consumer) Held() int { return c.held }

// Buffered is the number of messages that Take would return.
func (c *Consumer) Buffered() int { return c.buffer.count }

// Take hands out at most limit messages, in order per partition; 0: all there are.
func (c *Consumer) Take(limit int) []Delivery {
	if limit <= 0 || limit > c.buffer.count {
		limit = c.buffer.count
	}
	if c.cfg.Shared {
		return c.buffer.pop(limit)
	}
	// Each run is a part of one range, and so of one partition.
	for i, left := 0, limit; left > 0; i++ {
		run := c.buffer.runs[i]
		n := min(left, len(run))
		c.tracks[run[0].Partition].processing += n
		left -= n
	}
	return c.buffer.pop(limit)
}

// Skipped returns the ranges the broker said were lost to retention before this
// subscription read them, since the last call.
func (c *Consumer) Skipped() []call.Range {
	out := c.skipped
	c.skipped = nil
	return out
}

// Cancels returns requests whose answer is not wanted any more, since the last
// call. The driver may drop them or let them run; it must still call Done.
func (c *Consumer) Cancels() []uint64 {
	out := c.cancels
	c.cancels = nil
	return out
}

// Processed says that a message taken needs no redelivery. In mode ordered it is
// acked once all those before it in its partition are processed.
func (c *Consumer) Processed(now model.Mono, d Delivery) { c.processed(now, &d, nil) }

// processed reports whether the message will be acked. watch may be nil.
func (c *Consumer) processed(now model.Mono, d *Delivery, watch *AckWatch) bool {
	var counts bool
	if c.cfg.Shared {
		counts = c.processedShared(now, d, watch)
	} else {
		counts = c.processedOrdered(now, d, watch)
	}
	c.stopRunning(now, d)
	return counts
}

func (c *Consumer) processedOrdered(now model.Mono, d *Delivery, watch *AckWatch) bool {
	t := c.findTrack(d.Partition)
	if t == nil || t.processing == 0 {
		return false
	}
	t.processing--
	c.unhold(d)
	i := t.open(d)
	if i < 0 {
		return false
	}
	if watch != nil {
		c.watches = append(c.watches, watch)
	}
	t.handed[i].processed = true
	c.advance(now, t)
	// The broker sends nothing more until it has the ack of a message that it delivered in isolation.
	// The messages after a redelivered one are isolated too, and arrive one at a time.
	isolatedIsDone := t.isolated && len(t.handed) == 0
	if isolatedIsDone || len(c.watches) > 0 {
		c.FlushAcks(now)
	}
	return true
}

// advance makes ackable what has nothing unprocessed before it.
func (c *Consumer) advance(now model.Mono, t *track) {
	n := 0
	for n < len(t.handed) && t.handed[n].processed {
		t.upTo, t.generated, t.ackable = t.handed[n].offset+1, t.generation, true
		n++
	}
	if n == 0 {
		return
	}
	t.handed = t.handed[n:]
	c.unacked += n
	c.ackDue = min(c.ackDue, now.Add(c.cfg.AckInterval))
	if c.unacked >= c.ackMessages() {
		c.ackDue = now
	}
}

// FlushAcks makes the ack of what was processed due at once.
func (c *Consumer) FlushAcks(now model.Mono) {
	if c.ackDue != model.Never {
		c.ackDue = min(c.ackDue, now)
	}
}

// Drop forgets what was received and not taken: after a seek of one's own. The
// next pull begins at the cursors.
func (c *Consumer) Drop() {
	c.dropShared(func(*Delivery) bool { return c.cfg.Shared })
	if c.cfg.KeyOrdered && !c.leaving {
		c.disclaim(func(place, *holding) bool { return true }) // others may have what comes before it
	}
	for _, t := range c.order {
		c.dropHeld(t)
	}
	c.droppedAtPull = c.pulls
}

// Leave acks what was processed, ends the session and makes the consumer Left.
// What was not processed goes to another member at once.
func (c *Consumer) Leave(now model.Mono) {
	if c.leaving {
		return
	}
	c.leaving = true
	c.Drop()
	c.FlushAcks(now)
	if c.pullsOpen() {
		c.cancelAt = max(now, max(c.pulledAt, c.overlap.lastSent).Add(arrivalTime))
	}
	if c.fatal != nil && c.fatal.Reason != model.ReasonObjectLost && !c.recreated || (c.member == "" && c.pull.id == 0) {
		c.left = true // there is no session to end
	}
	c.stay()
}

// Poll returns the requests to make now.
func (c *Consumer) Poll(now model.Mono) []Send {
	var sends []Send
	if !c.begun {
		c.begun, c.lastBeat = true, now
	}
	if c.left || (c.fatal != nil && !c.leaving) {
		return nil
	}
	c.refreshPrefetch(now)
	if c.ackReady() <= now {
		sends = append(sends, c.sendAck(now))
	}
	if c.nackReady() <= now {
		sends = append(sends, c.sendNack(now))
	}
	if c.extendReady() <= now {
		sends = append(sends, c.sendExtend(now))
	}
	if c.pullReady() <= now {
		if c.restart {
			c.restartPulls()
		}
		c.overlap.credit = max(c.credit(), 1)
		c.pull.id = c.nextID()
		c.pulls++
		c.pulling = c.pulls
		c.claims.back = nil
		c.pulledAt = now
		if c.pull.failures == 0 {
			c.firstPulledAt = now
		}
		c.renewed(now)
		timeout := c.pullTimeout.begin(now, c.cfg.Wait, c.cfg.TryTimeout)
		sends = append(sends, c.send(c.pull.id, timeout, c.newPull(c.sequence, c.overlap.credit)))
	}
	for c.aheadReady() <= now {
		sends = append(sends, c.sendAhead(now))
	}
	if c.beatReady() <= now {
		sends = append(sends, c.sendHeartbeat(now))
	}
	if c.cancelAt <= now {
		c.cancels, c.cancelAt = append(c.cancels, c.openPulls()...), model.Never
	}
	if c.leaveReady() <= now {
		c.leave.id = c.nextID()
		sends = append(sends, c.send(c.leave.id, c.cfg.TryTimeout, &call.LeaveSubscription{
			Subscription: c.cfg.Subscription, Member: c.member,
		}))
	}
	return sends
}

func (c *Consumer) send(id uint64, timeout time.Duration, r call.Client) Send {
	return Send{ID: id, Call: r, Deadline: timeout,
		Route: Route{Subscription: c.cfg.Subscription, Member: c.member}}
}

func (c *Consumer) nextID() uint64 {
	c.lastID++
	return c.lastID
}

// Next is when to call Poll again, unless Processed, Leave or Done comes first.
func (c *Consumer) Next() model.Mono {
	if c.left || (c.fatal != nil && !c.leaving) {
		return model.Never
	}
	return min(c.ackReady(), c.nackReady(), c.extendReady(), c.pullReady(), c.aheadReady(), c.beatReady(),
		c.leaveReady(), c.returnReady(), c.cancelAt)
}

func (c *Consumer) pullReady() model.Mono {
	if c.pull.id != 0 { // the usual case, which Next meets after each message
		return model.Never
	}
	if c.leaving || c.fatal != nil || !c.isBufferLow() || c.cfg.KeyOrdered && len(c.nacks) > 0 ||
		len(c.overlap.ahead) > 0 ||
		len(c.nacks) >= c.cfg.MaxBuffered { // each error text takes a request, and their leases run meanwhile
		return model.Never
	}
	if !c.hasRoomForPull() {
		return model.Never
	}
	return max(c.pull.next(), c.prefetchReady())
}

func (c *Consumer) ackReady() model.Mono {
	if c.ack.id != 0 || c.ackDue == model.Never {
		return model.Never
	}
	return max(c.ackDue, c.ack.at)
}

func (c *Consumer) leaveReady() model.Mono {
	if c.stays() || !c.settled() {
		return model.Never
	}
	return c.leave.next()
}

// settled says that nothing keeps a consumer that leaves. The pull under way ends
// first: until it has, it could join again.
func (c *Consumer) settled() bool {
	return c.leaving && len(c.nacks) == 0 && c.ackDue == model.Never && c.ack.id == 0 && !c.pullsOpen()
}

// stays says that leaving does not end the session: a static member is expected back
// within the session timeout, and keeps its place until then; another process's
// session is not this one's to end.
func (c *Consumer) stays() bool { return c.cfg.Static || c.ousted }

// stay ends a consumer whose session goes on.
func (c *Consumer) stay() {
	if c.stays() && c.settled() {
		c.left = true
	}
}

// latest is the newest generation this consumer was told.
func (c *Consumer) latest() (g model.Generation) {
	g = c.newest
	for _, t := range c.order {
		g = max(g, t.generation)
	}
	return g
}

// Done brings a request's answer; see the package comment.
func (c *Consumer) Done(now model.Mono, id uint64, result call.ClientResult, err *model.Error) {
	switch id {
	case 0:
	case c.pull.id:
		c.pulled(now, result, err)
	case c.ack.id:
		c.acked(now, result, err)
	case c.nack.id:
		c.nacked(now, err)
	case c.extend.id:
		c.extended(now, err)
	case c.beat.id:
		c.beaten(now, result, err)
	case c.leave.id:
		c.leaveDone(now, err)
	default:
		c.overlap.store(id, result, err)
	}
	c.advanceOverlap(now)
	c.pruneWatches()
	c.stay()
}

func (c *Consumer) leaveDone(now model.Mono, err *model.Error) {
	if err != nil && judge(err) != final && c.leave.failures < 3 {
		c.leave.failed(now, &c.backoff, err)
		return
	}
	c.left = true // at worst the session ends by its timeout
}
