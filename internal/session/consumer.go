package session

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// DefaultBuffer is the default of ConsumerConfig.MaxBuffered. A subscription gives a member that many by default.
const DefaultBuffer = model.DefaultInFlight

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
	MaxBuffered int           // messages held and not yet processed, 10,000; in mode shared 5,000 at most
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
	// Parked has the partitions whose messages the driver cannot handle yet, as while another process holds a lock.
	// The driver may change it between calls. Their messages stay held, but do not keep the consumer from pulling for
	// the other partitions. It needs Prefetch, and in ordered mode a Concurrency above 1.
	Parked map[model.Partition]bool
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
	def(&c.MaxBuffered, DefaultBuffer)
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
	batchLimit batchLimit
	started    bool // Start has admitted it
	running    bool // it is started, and in an order with others
}

// pullTag tells the deliveries of one offset apart. It is the low half of their pull's number.
type pullTag uint32

// Consumer is one member of a subscription. It routes the driver's calls and the responses to its parts, and decides
// which request is due. A part refers only to the configuration and to parts that are listed before it.
type Consumer struct {
	cfg     ConsumerConfig
	backoff backoff
	lastID  uint64

	member model.MemberID
	ousted bool // the member is not this consumer's: nothing may keep its session alive, or end it
	fatal  *model.Error
	// recreated says that a pull has joined a new subscription of the same name.
	recreated bool
	skipped   []call.Range // told by the broker, for the driver to report

	// Each of these has the requests of one kind.
	pulls     puller
	acks      ackSchedule
	nacks     nackQueue
	extends   extendQueue
	heartbeat heartbeat
	departure departure

	// These know which messages count, and which may run. Of ordered and shared, the other mode's stays empty.
	buffer   buffer
	handlers handlers
	ordered  orderedMessages
	shared   sharedMessages

	// These decide how many messages to hold.
	batches  batchSizer
	prefetch prefetcher
	returner returner
	flow     flow
	drain    *drain // nil before Drain
}

// NewConsumer makes a consumer; its first Poll pulls.
func NewConsumer(cfg ConsumerConfig) *Consumer {
	c := &Consumer{cfg: cfg.withDefaults(), member: cfg.Member}
	c.backoff = newBackoff(c.cfg.MinBackoff, c.cfg.MaxBackoff, cfg.Seed)
	c.pulls = newPuller(&c.cfg)
	c.acks = ackSchedule{cfg: &c.cfg, due: model.Never}
	c.nacks = newNackQueue(cfg.Seed)
	c.heartbeat = heartbeat{cfg: &c.cfg}

	c.handlers = handlers{cfg: &c.cfg}
	c.ordered = orderedMessages{cfg: &c.cfg, sequence: &c.pulls.sequence, acks: &c.acks, buffer: &c.buffer,
		handlers: &c.handlers, tracks: map[model.Partition]*track{}}
	c.shared = sharedMessages{cfg: &c.cfg, acks: &c.acks, buffer: &c.buffer, handlers: &c.handlers}

	c.prefetch = newPrefetcher(&c.cfg, &c.buffer)
	c.returner = returner{cfg: &c.cfg, buffer: &c.buffer, handlers: &c.handlers, shared: &c.shared, batches: &c.batches}
	c.flow = flow{cfg: &c.cfg, buffer: &c.buffer, ordered: &c.ordered, batches: &c.batches, prefetch: &c.prefetch}
	return c
}

// SetSessionTimeout changes how often heartbeats come: the subscription's settings have
// changed.
func (c *Consumer) SetSessionTimeout(d time.Duration) { c.cfg.SessionTimeout = d }

// Member is this consumer's id; empty until the broker has named it.
func (c *Consumer) Member() model.MemberID { return c.member }

// Err is why nothing will be delivered any more; nil while there is hope.
func (c *Consumer) Err() *model.Error { return c.fatal }

// Left says that Leave is done and nothing more is to be sent.
func (c *Consumer) Left() bool { return c.departure.isDone }

// Held is the number of messages received and not processed.
func (c *Consumer) Held() int { return c.buffer.held }

// Buffered is the number of messages that Take would return.
func (c *Consumer) Buffered() int { return c.buffer.queue.count }

// Take hands out at most limit messages, in order per partition; 0: all there are.
func (c *Consumer) Take(limit int) []Delivery {
	if limit <= 0 || limit > c.Buffered() {
		limit = c.Buffered()
	}
	if !c.cfg.Shared {
		c.ordered.noteTaken(limit)
	}
	return c.buffer.queue.pop(limit)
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
	out := c.pulls.cancels
	c.pulls.cancels = nil
	return out
}

// Processed says that a message taken needs no redelivery. In mode ordered it is
// acked once all those before it in its partition are processed.
func (c *Consumer) Processed(now model.Mono, d Delivery) { c.processed(now, &d, nil) }

// processed reports whether the message will be acked. watch may be nil.
func (c *Consumer) processed(now model.Mono, d *Delivery, watch *AckWatch) bool {
	var counts bool
	if c.cfg.Shared {
		counts = c.shared.processedShared(now, d, watch)
	} else {
		counts = c.ordered.processedOrdered(now, d, watch)
	}
	c.stopRunning(now, d)
	return counts
}

// Drop forgets what was received and not taken: after a seek of one's own. The
// next pull begins at the cursors.
func (c *Consumer) Drop() {
	if c.cfg.Shared {
		c.shared.dropBuffered()
	}
	if c.cfg.KeyOrdered && !c.departure.hasBegun {
		c.shared.disclaim(func(place, *holding) bool { return true }) // others may have what comes before it
	}
	c.ordered.dropAll()
}

// Leave acks what was processed, ends the session and makes the consumer Left.
// What was not processed goes to another member at once.
func (c *Consumer) Leave(now model.Mono) {
	if c.departure.hasBegun {
		return
	}
	c.departure.hasBegun = true
	c.Drop()
	c.acks.finish(now)
	c.pulls.cancelSoon(now)
	isSessionGone := c.fatal != nil && c.fatal.Reason != model.ReasonObjectLost && !c.recreated
	hasNotJoined := c.member == "" && c.pulls.request.id == 0
	if isSessionGone || hasNotJoined {
		c.departure.isDone = true // there is no session to end
	}
	c.stay()
}

// Poll returns the requests to make now.
func (c *Consumer) Poll(now model.Mono) []Send {
	var sends []Send
	c.heartbeat.start(now)
	if c.hasEnded() {
		return nil
	}
	c.refreshPrefetch(now)
	if c.acks.readyAt() <= now {
		sends = append(sends, c.sendAck(now))
	}
	if c.nacks.readyAt() <= now {
		sends = append(sends, c.sendNack(now))
	}
	if c.extendReady() <= now {
		sends = append(sends, c.sendExtend(now))
	}
	if c.pullReady() <= now {
		sends = append(sends, c.sendPull(now))
	}
	for c.aheadReady() <= now {
		sends = append(sends, c.sendAhead(now))
	}
	if c.beatReady() <= now {
		sends = append(sends, c.sendHeartbeat(now))
	}
	c.pulls.cancelIfDue(now)
	if c.leaveReady() <= now {
		c.departure.request.id = c.nextID()
		sends = append(sends, c.send(c.departure.request.id, c.cfg.TryTimeout, &call.LeaveSubscription{
			Subscription: c.cfg.Subscription, Member: c.member,
		}))
	}
	return sends
}

// hasEnded reports whether the consumer has nothing to send. One that has failed still leaves.
func (c *Consumer) hasEnded() bool {
	return c.departure.isDone || (c.fatal != nil && !c.departure.hasBegun)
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
	if c.hasEnded() {
		return model.Never
	}
	return min(c.acks.readyAt(), c.nacks.readyAt(), c.extendReady(), c.pullReady(), c.aheadReady(), c.beatReady(),
		c.leaveReady(), c.returnReady(), c.pulls.cancelAt)
}

func (c *Consumer) leaveReady() model.Mono {
	if c.stays() || !c.settled() {
		return model.Never
	}
	return c.departure.request.next()
}

// settled says that nothing keeps a consumer that leaves. The pull under way ends
// first: until it has, it could join again.
func (c *Consumer) settled() bool {
	return c.departure.hasBegun && c.nacks.isEmpty() && c.acks.isIdle() && !c.pulls.isOpen()
}

// stays says that leaving does not end the session: a static member is expected back
// within the session timeout, and keeps its place until then; another process's
// session is not this one's to end.
func (c *Consumer) stays() bool { return c.cfg.Static || c.ousted }

// stay ends a consumer whose session goes on.
func (c *Consumer) stay() {
	if c.stays() && c.settled() {
		c.departure.isDone = true
	}
}

// latest is the newest generation this consumer was told.
func (c *Consumer) latest() model.Generation { return max(c.shared.newest, c.ordered.newest()) }

// Done brings a request's answer; see the package comment.
func (c *Consumer) Done(now model.Mono, id uint64, result call.ClientResult, err *model.Error) {
	switch id {
	case 0:
	case c.pulls.request.id:
		c.pulled(now, result, err)
	case c.acks.request.id:
		c.acked(now, result, err)
	case c.nacks.request.id:
		c.nacked(now, err)
	case c.extends.request.id:
		c.extends.done(now, &c.backoff, err)
	case c.heartbeat.request.id:
		c.beaten(now, result, err)
	case c.departure.request.id:
		c.departure.done(now, &c.backoff, err)
	default:
		c.pulls.overlap.store(id, result, err)
	}
	c.advanceOverlap(now)
	c.ordered.pruneWatches()
	c.stay()
}
