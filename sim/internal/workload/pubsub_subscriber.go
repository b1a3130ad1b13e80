package workload

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

type subscriberKind int

const (
	namedStream     subscriberKind = iota // with a client_id
	anonymousStream                       // each stream is another member
	unaryPulls
)

// subscriber is a client library together with the listener's stream. It reconnects, freezes, and sends some requests
// late or twice. A stream's library sometimes stops reading, and the stream then extends the unread leases.
type subscriber struct {
	clientlib.Subscriber[*received]
	load  *pubsubLoad
	world *world.World
	rand  *random.Stream
	name  string
	kind  subscriberKind
	limit uint32
	node  *world.Node
	// onePerKey says that the library may reorder messages, like Node.js's with exactly-once delivery.
	onePerKey bool

	stream, sequence uint64
	settling         int // acks and nacks without a result
	frozenUntil      time.Duration
	readsFrom        time.Duration // until then, responses wait in the connection
}

// received is one delivery of a message.
type received struct {
	clientlib.Message
	member      model.MemberID
	leasedUntil time.Duration // at least
	stream      uint64
	pulledFrom  time.Duration // the start of its pull's first try
	extendedAt  time.Duration // when the library's first extension was confirmed; 0: never
	record      *subscribedMessage
	isHandled   bool // its ack or nack may have been sent
	isConfirmed bool // its ack or nack was, with exactly-once delivery
}

func (p *pubsubLoad) startSubscriber(number int) {
	name := fmt.Sprint("subscriber", number)
	s := &subscriber{load: p, world: p.run.World, rand: p.run.World.Stream(name), name: name}
	s.Subscription = p.sub.Ref()
	s.Handlers = math.MaxInt
	s.kind = random.Pick(s.rand, namedStream, namedStream, anonymousStream, unaryPulls)
	s.limit = random.Pick[uint32](s.rand, 4, 16, 64)
	s.onePerKey = s.kind == anonymousStream && p.exactlyOnce()
	p.subscribers = append(p.subscribers, s)
	s.connect()
	s.every(100*time.Millisecond, s.flush)
	s.every(pubsubLease/4, s.extend)
	s.every(pubsubLease/4, s.extendUnread)
}

// every runs f at an interval, except while the process is frozen.
func (s *subscriber) every(interval time.Duration, f func()) {
	s.world.Loop.After(interval, func() {
		if s.load.finished {
			return
		}
		if s.world.Loop.Now >= s.frozenUntil {
			f()
		}
		s.every(interval, f)
	})
}

// sometimes is true once in n times, until the cluster is healed.
func (s *subscriber) sometimes(n int) bool { return !s.load.run.healed && s.rand.IntN(n) == 0 }

// connect opens a stream at any node. The previous one's pending and unread responses are lost.
func (s *subscriber) connect() {
	s.Held = slices.DeleteFunc(s.Held, func(d *received) bool { return d.IsUnread })
	if s.kind == namedStream && len(s.Held) > 0 {
		s.world.Probe(probeSubscriberReconnects)
	}
	s.node = random.Pick(s.rand, s.world.Nodes...)
	s.stream = uint64(s.world.Loop.Now) + 1
	s.sequence = s.stream
	s.pull(s.world.Loop.Now)
}

func (s *subscriber) request() *call.Pull {
	limit := s.limit
	if s.load.run.healed {
		limit = 1000 // a long backlog would otherwise take long to drain
	}
	q := &call.Pull{Subscription: s.load.sub.Ref(), Member: model.MemberID(s.name), PullSequence: s.sequence,
		MaxMessages: limit, MaxInFlight: limit, Wait: 500 * time.Millisecond,
		Detached: &call.Detached{Lease: pubsubLease}, Buffered: call.Buffered{On: true},
		Consumer: call.ConsumerPubSubStream}
	q.Buffered.OnePerKey = s.onePerKey && !s.load.run.healed
	switch s.kind {
	case namedStream:
		q.Buffered.Stream = s.stream
	case anonymousStream:
		q.Member = model.MemberID(fmt.Sprintf("%s-%d", s.name, s.stream))
	case unaryPulls:
		q.PullSequence = 0
		q.Consumer = call.ConsumerPubSubPull
	}
	return q
}

// pull makes one try of the pull that began at a given time.
func (s *subscriber) pull(began time.Duration) {
	if s.load.finished {
		return
	}
	q := s.request()
	if s.kind == unaryPulls && len(s.Held) >= int(q.MaxInFlight) {
		s.world.Loop.After(50*time.Millisecond, func() { s.pull(s.world.Loop.Now) })
		return
	}
	s.world.Call(s.node, s.name, q, q.Wait+time.Second, func(result call.ClientResult, err *model.Error) {
		s.world.CheckError(q, err)
		switch {
		case s.load.finished:
		case s.sometimes(20), err != nil && s.rand.IntN(2) == 0:
			// A long backoff outlasts the session timeout.
			backoff := random.Pick(s.rand, 10*time.Millisecond, 10*time.Millisecond, 100*time.Millisecond, 2*pubsubLease)
			s.world.Loop.After(backoff, s.connect)
		case err != nil:
			s.world.Loop.After(50*time.Millisecond, func() { s.pull(began) })
		default:
			s.receive(q, result.(*call.PullResult), began)
			s.sequence++
			s.world.Loop.After(time.Millisecond, func() { s.pull(s.world.Loop.Now) })
		}
	})
}

// leaseFrom returns until when a lease must last that began at a time or later. Clocks differ by less than a tenth.
func leaseFrom(start time.Duration) time.Duration { return start + pubsubLease*9/10 }

func (s *subscriber) receive(q *call.Pull, result *call.PullResult, began time.Duration) {
	for _, m := range clientlib.Messages(result, result.Ranges, s.load.sub.Settings.KeyOrdered) {
		m.IsUnread = true
		d := &received{Message: m, member: q.Member, leasedUntil: leaseFrom(began), stream: s.stream, pulledFrom: began}
		s.load.checkReceived(s, d, q)
		s.Held = append(s.Held, d)
		s.sendLateAck(d.record)
	}
	s.read()
}

// read moves the stream's responses to the library's buffer, unless the library has stopped reading.
func (s *subscriber) read() {
	if s.world.Loop.Now < s.readsFrom {
		return
	}
	for _, d := range s.Held {
		d.IsUnread = false
	}
	s.startHandlers()
	if s.kind != unaryPulls && s.sometimes(40) {
		pause := s.rand.Between(pubsubLease, 3*pubsubLease)
		s.readsFrom = s.world.Loop.Now + pause
		s.world.Loop.After(pause, s.read)
	}
}

func (s *subscriber) startHandlers() {
	s.StartHandlers(func(d *received) { s.world.Loop.After(s.handlerTime(), func() { s.handled(d) }) })
}

func (s *subscriber) handlerTime() time.Duration {
	switch {
	case s.load.run.healed:
		return time.Millisecond
	case s.sometimes(50):
		return 2 * pubsubLease
	}
	return s.rand.Between(0, 200*time.Millisecond)
}

func (s *subscriber) handled(d *received) {
	d.isHandled = true
	s.settling++
	hasSucceeded := !s.sometimes(6)
	if hasSucceeded {
		s.load.noteSuccess(d)
	}
	s.Finish(d, hasSucceeded)
	s.startHandlers()
}

func (s *subscriber) flush() {
	acks, nacks := s.TakeBatch()
	var delay time.Duration
	if s.sometimes(5) { // the request is delayed, or repeated after a backoff
		delay = s.rand.Between(0, 2*pubsubLease)
	}
	for _, batch := range clientlib.ByGeneration(acks) {
		s.world.Loop.After(delay, func() { s.ack(batch) })
	}
	for _, batch := range clientlib.ByGeneration(nacks) {
		s.changeLeases(batch, 0, func(bool) { s.settling -= len(batch) })
		if s.sometimes(3) { // the request is repeated
			s.changeLeasesLate(batch, 0)
		}
	}
	for _, batch := range clientlib.ByGeneration(slices.Concat(acks, nacks)) {
		if s.sometimes(4) { // the library had collected these for an extension before their handlers returned
			s.changeLeasesLate(batch, pubsubLease)
		}
	}
	if s.sometimes(200) {
		s.frozenUntil = s.world.Loop.Now + 2*pubsubLease
	}
}

// call sends a unary request, which any node may get.
func (s *subscriber) call(q call.Client, done world.Answer) {
	s.world.Call(random.Pick(s.rand, s.world.Nodes...), s.name, q, time.Second,
		func(result call.ClientResult, err *model.Error) {
			s.world.CheckError(q, err)
			done(result, err)
		})
}

// ack repeats a request until each message has a final result, if the subscription confirms acks.
func (s *subscriber) ack(deliveries []*received) {
	q := s.Ack(deliveries)
	if s.sometimes(2) { // a try that the client has given up arrives after its retry
		s.world.Loop.After(s.rand.Between(0, pubsubLease/2), func() { s.call(q, func(call.ClientResult, *model.Error) {}) })
	}
	if s.sometimes(2) {
		for _, d := range deliveries {
			d.record.lateAck = q
		}
	}
	s.call(q, func(result call.ClientResult, err *model.Error) {
		var again []*received
		for _, d := range deliveries {
			switch why := refusalOf(result, d); {
			case !s.load.exactlyOnce(), len(s.load.seeks) > 0 && isFenced(result, err, d):
			case err != nil, why == call.RefusedUnordered, why == call.RefusedThrottled:
				again = append(again, d)
			case why == call.RefusedEnded:
				s.world.Probe(probeAckRefused)
			default:
				s.load.noteConfirmed(d)
				if s.sometimes(20) { // a library that shuts down nacks all that it still tracks
					s.changeLeasesLate([]*received{d}, 0)
				}
			}
		}
		s.settling -= len(deliveries) - len(again)
		if len(again) > 0 && !s.load.finished {
			s.world.Loop.After(300*time.Millisecond, func() { s.ack(again) })
		}
	})
}

func (s *subscriber) sendLateAck(m *subscribedMessage) {
	if m.lateAck != nil {
		s.call(m.lateAck, func(call.ClientResult, *model.Error) {})
		m.lateAck = nil
	}
}

func refusalOf(result call.ClientResult, d *received) call.Refusal {
	if acked, ok := result.(*call.AckCallResult); ok && acked != nil {
		for _, r := range acked.Refused {
			if r.PartitionOffset == d.At && r.Delivery == d.Delivery {
				return r.Why
			}
		}
	}
	return 0
}

func (s *subscriber) extend() {
	read := slices.DeleteFunc(slices.Clone(s.Held), func(d *received) bool { return d.IsUnread })
	for _, batch := range clientlib.ByGeneration(read) {
		noteExtension := s.noteExtension(batch)
		s.changeLeases(batch, pubsubLease, func(ok bool) {
			noteExtension(ok)
			for _, d := range batch {
				if ok && d.extendedAt == 0 {
					d.extendedAt = s.world.Loop.Now
				}
			}
		})
	}
}

// countsToward reports whether a message must count toward the flow control of a later one's pull. The manual says that
// a message of an old stream counts once the client has extended its lease.
func (d *received) countsToward(later *received) bool {
	wasExtended := d.extendedAt != 0 && d.extendedAt < later.pulledFrom
	return d.stream == later.stream || wasExtended
}

func (s *subscriber) extendUnread() {
	unread := slices.DeleteFunc(slices.Clone(s.Held), func(d *received) bool { return !d.IsUnread })
	if len(unread) == 0 {
		return
	}
	s.world.Probe(probeUnreadExtended)
	q := &call.ExtendUnread{Subscription: s.load.sub.Ref(), Member: s.request().Member,
		Deliveries: slices.Compact(s.Extend(unread, 0).Deliveries), Extension: pubsubLease}
	done := s.noteExtension(unread)
	s.call(q, func(_ call.ClientResult, err *model.Error) { done(err == nil && s.isWorking(q.Member)) })
}

// isWorking reports whether a member must hold a message that the library has read. Its unread ones are renewed then.
func (s *subscriber) isWorking(member model.MemberID) bool {
	return slices.ContainsFunc(s.Held, func(d *received) bool {
		isLeased := d.leasedUntil > s.world.Loop.Now && s.load.mustBeLeased(d) && !s.load.mayBeDeleted(d.At)
		return !d.IsUnread && d.member == member && isLeased && len(s.load.seeks) == 0
	})
}

// noteExtension returns the callback for an extension that is sent now.
func (s *subscriber) noteExtension(deliveries []*received) func(ok bool) {
	sent := s.world.Loop.Now
	return func(ok bool) {
		for _, d := range deliveries {
			if ok && s.world.Loop.Now < d.leasedUntil { // so it cannot have expired before
				d.leasedUntil = max(d.leasedUntil, leaseFrom(sent))
			}
		}
	}
}

// changeLeases extends leases, or nacks them if by is 0, with the listener's calls.
func (s *subscriber) changeLeases(deliveries []*received, by time.Duration, done func(ok bool)) {
	report := func(_ call.ClientResult, err *model.Error) { done(err == nil) }
	switch {
	case s.load.exactlyOnce():
		s.changeLeasesExactlyOnce((*call.ChangeLeases)(s.Extend(deliveries, by)), deliveries, done)
	case by == 0:
		s.call(s.Nack(deliveries), report)
	default:
		s.call(s.Extend(deliveries, by), report)
	}
}
