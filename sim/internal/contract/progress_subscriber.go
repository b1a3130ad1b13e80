package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// The defaults of Google's Go library, and the times of the listener.
const (
	streamDeadline      = time.Minute
	subscriberExtension = 10 * time.Second
	subscriberTick      = 100 * time.Millisecond
	subscriberLimit     = 1000
	streamRenewal       = 2 * time.Second
	streamWait          = 10 * time.Second
)

// subscriber is Google's Go library together with the listener's stream. It extends leases on receipt and every five
// seconds, and handles all that it has read. When it leaves, it nacks one more response, reads no further one, and
// closes the stream after its last handler.
type subscriber struct {
	workerState
	clientlib.Subscriber[*streamMessage]
	stream, sequence uint64
	unextended       []uint64 // the stream's deliveries

	receipts          []*streamMessage // for the next tick
	hasTick           bool
	isLeaving         bool
	hasStoppedReading bool

	extendedAt time.Duration // when the coordinator first confirmed an extension since its failover; 0: never
	// isKnown says that a later delivery has replicated that.
	isKnown bool
	// longLeaseEnd belongs to its last lease that was recorded with the stream's deadline, which a new leader resumes.
	longLeaseEnd time.Duration
}

type streamMessage struct {
	clientlib.Message
	truth      *progressMessage
	receivedAt time.Duration
}

func (r *progressRun) newSubscriber(cfg progressMemberConfig, slowdown int) *subscriber {
	cfg.IsForeign = true
	s := &subscriber{workerState: workerState{run: r, member: r.monitor.Join(cfg), slowdown: slowdown}}
	s.Subscription = sub
	s.Handlers = cfg.Handlers
	s.stream = uint64(r.Loop.Now)
	s.sequence = s.stream
	s.pull()
	s.every(streamRenewal, s.renew)
	s.every(subscriberExtension/2, func() { s.extend(s.Held) })
	return s
}

func (s *subscriber) every(interval time.Duration, f func()) {
	s.run.Loop.After(interval, func() {
		if !s.isDead {
			f()
			s.every(interval, f)
		}
	})
}

// send repeats a request until it has a final result.
func (s *subscriber) send(q call.Client, wait time.Duration, done func(call.ClientResult)) {
	r := s.run
	r.Call(r.anyNode(), string(s.member.ID), q, wait+3*time.Second, func(result call.ClientResult, err *model.Error) {
		isTransient := err != nil && (err.Retryable() || err.Code == model.DeadlineExceeded)
		switch {
		case isTransient && s.isDead: // its last nacks may be lost
			r.monitor.unhealthyUntil(s.longLeaseEnd)
		case isTransient:
			r.Loop.After(subscriberTick, func() { s.send(q, wait, done) })
		case err == nil && done != nil:
			done(result)
		}
	})
}

func (s *subscriber) pull() {
	q := &call.Pull{Subscription: sub, Member: s.member.ID, PullSequence: s.sequence, MaxMessages: subscriberLimit,
		MaxInFlight: subscriberLimit, Wait: streamWait, Consumer: call.ConsumerPubSubStream,
		Detached: &call.Detached{Lease: streamDeadline}, Buffered: call.Buffered{On: true, Stream: s.stream}}
	hadShownExtension, failedOverAt := s.hasShownExtension(), s.run.failedOverAt
	s.send(q, q.Wait, func(result call.ClientResult) {
		messages := s.messagesOf(result.(*call.PullResult))
		if hadShownExtension && len(messages) > 0 && failedOverAt == s.run.failedOverAt {
			s.isKnown = true
		}
		if !hadShownExtension && len(messages) > 0 {
			s.longLeaseEnd = s.run.Loop.Now + streamDeadline
		}
		if s.isDead {
			if len(messages) > 0 {
				nack := s.Nack(messages)
				nack.Unsent = true
				s.send(nack, 0, nil)
			}
			return
		}
		s.receive(messages)
		s.sequence++
		s.pull()
	})
}

func (s *subscriber) messagesOf(result *call.PullResult) (messages []*streamMessage) {
	for _, m := range clientlib.Messages(result, result.Ranges, s.run.plan.settings.KeyOrdered) {
		messages = append(messages, &streamMessage{Message: m, truth: s.run.delivered(m), receivedAt: s.run.Loop.Now})
	}
	return messages
}

func (s *subscriber) receive(messages []*streamMessage) {
	if len(messages) == 0 {
		return
	}
	s.run.Trace.Say(s.run.Loop.Now, string(s.member.ID), world.KindClient, "is sent %d messages, from %v: unread=%v",
		len(messages), messages[0].truth, s.hasStoppedReading)
	s.unextended = append(s.unextended, messages[0].Delivery)
	for _, m := range messages {
		s.member.Receive(m.truth)
	}
	switch {
	case s.hasStoppedReading:
		return
	case s.isLeaving:
		s.hasStoppedReading = true
		for _, m := range messages {
			s.Finish(m, false)
			s.member.Drop(m.truth)
			m.truth.WasReturned = true
		}
	default:
		s.Held = append(s.Held, messages...)
	}
	s.receipts = append(s.receipts, messages...)
	s.step()
}

func (s *subscriber) step() {
	if s.isDead {
		return
	}
	s.StartHandlers(s.startCall)
	isDrained := s.isLeaving && len(s.Held) == 0
	switch {
	case isDrained:
		s.flush()
		s.isDead = true
		s.member.Exit()
		s.awaitStreamDeadline()
		s.run.Trace.Say(s.run.Loop.Now, string(s.member.ID), world.KindClient, "closes its stream")
	case !s.hasTick && (s.HasBatch() || len(s.receipts) > 0):
		s.hasTick = true
		s.run.Loop.After(s.run.rand.Between(0, subscriberTick), s.flush)
	}
}

func (s *subscriber) startCall(m *streamMessage) {
	var c *progressCall
	c = s.runHandler([]*progressMessage{m.truth}, func(outcome progressOutcome) {
		c.End(outcome)
		s.Finish(m, outcome == progressSucceeded)
		s.step()
	})
}

// flush sends one request of each kind. A progress run has no seeks, so any generation will do.
func (s *subscriber) flush() {
	if s.isDead {
		return
	}
	acks, nacks := s.TakeBatch()
	if len(acks) > 0 {
		s.send(s.Ack(acks), 0, nil)
	}
	if len(nacks) > 0 {
		s.send(s.Nack(nacks), 0, nil)
	}
	s.extend(s.receipts)
	s.receipts = nil
	s.hasTick = false
}

func (s *subscriber) extend(messages []*streamMessage) {
	if len(messages) == 0 {
		return
	}
	receivedAt := messages[len(messages)-1].receivedAt
	s.send(s.Extend(messages, subscriberExtension), 0, func(call.ClientResult) {
		if !s.hasShownExtension() && receivedAt > s.run.failedOverAt {
			s.extendedAt = s.run.Loop.Now
		}
	})
}

// hasShownExtension reports whether the coordinator's leader knows that the client extends its leases on receipt.
func (s *subscriber) hasShownExtension() bool {
	return s.isKnown || s.extendedAt > s.run.failedOverAt
}

func (s *subscriber) renew() {
	asked := slices.Clone(s.unextended)
	if len(asked) == 0 {
		return
	}
	q := &call.ExtendUnread{Subscription: sub, Member: s.member.ID, Deliveries: asked, Extension: subscriberExtension}
	s.send(q, 0, func(result call.ClientResult) {
		remaining := result.(*call.UnreadExtended).Deliveries
		s.unextended = slices.DeleteFunc(s.unextended, func(delivery uint64) bool {
			return slices.Contains(asked, delivery) && !slices.Contains(remaining, delivery)
		})
	})
}

func (s *subscriber) leave() {
	s.isLeaving = true
	s.member.Leave()
	s.step()
}

func (s *subscriber) crash() {
	s.workerState.crash()
	s.run.longLeasesEnd = max(s.run.longLeasesEnd, s.longLeaseEnd)
	s.awaitStreamDeadline()
}

// awaitStreamDeadline follows the end of the stream. Its unread messages first wait for their leases, which last for
// the stream's deadline unless the client has been seen to extend one on receipt.
func (s *subscriber) awaitStreamDeadline() {
	r := s.run
	if len(s.unextended) > 0 && !s.hasShownExtension() {
		r.monitor.unhealthyUntil(r.Loop.Now + streamDeadline)
	}
}
