package workload

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// The invariants of delivery to Pub/Sub clients.
const (
	pubsubOneHolder    = "one holder per key at a time"
	pubsubEndsOnLast   = "a key ends on its last message"
	pubsubExactlyOnce  = "exactly one delivery is confirmed"
	pubsubFlowControl  = "flow control survives a reconnect"
	pubsubOnePerKey    = "a subscriber that reorders holds one message per key"
	pubsubLosesNothing = "a subscriber handles every message"

	probeSubscriberReconnects = "subscriber reconnects with leases"
	probeUnreadExtended       = "stream extends unread messages"
	probeAckRefused           = "exactly-once ack refused"
)

// pubsubLease is the ack deadline, and the length of every lease and extension.
const pubsubLease = 2 * time.Second

// pubsubLoad is a subscription on the first topic whose consumers behave like Google's libraries behind the Pub/Sub
// listener. Their calls are not in the history; this file checks them.
type pubsubLoad struct {
	run         *Runner
	rand        *random.Stream
	sub         *model.Subscription // nil until it is created
	subscribers []*subscriber
	messages    map[messageInGeneration]*subscribedMessage
	seeks       []*pubsubSeek    // in the order of their requests
	generation  model.Generation // the highest that was received
	handled     int              // messages with a success
	finished    bool
}

// messageInGeneration names a message between two seeks.
type messageInGeneration struct {
	at         call.PartitionOffset
	generation model.Generation
}

// subscribedMessage is what all subscribers have seen of a message in one generation. Deliveries are numbered in the
// order of their leases, so the checks do not depend on when responses arrive.
type subscribedMessage struct {
	key       uint32 // 0: it is not ordered
	latest    uint64 // the last delivery that was received
	succeeded uint64 // the last one whose handler succeeded
	confirmed uint64 // the one whose ack was confirmed, with exactly-once delivery
	// lateAck is a try of an ack that the network holds back until the message is delivered again.
	lateAck *call.Ack
}

func (r *Runner) startPubSub() {
	w := r.World
	if w.Opts.Load.PubSub == 0 {
		return
	}
	p := &pubsubLoad{run: r, rand: w.Stream("pubsub"), messages: map[messageInGeneration]*subscribedMessage{}}
	r.pubsub = p
	q := &call.CreateSubscriptionCall{Topic: w.Opts.Topics[0].Name, Name: "pubsub",
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: p.rand.IntN(4) > 0,
			ExactlyOnce: random.Pick(p.rand, 0, model.On), AckDeadline: pubsubLease, SessionTimeout: pubsubLease,
			MinBackoff: time.Millisecond, MaxBackoff: 50 * time.Millisecond, StuckAfter: time.Hour}}
	r.createUnrecorded(p.rand, q, &p.finished, p.start)
}

func (p *pubsubLoad) start(sub *model.Subscription) {
	p.sub = sub
	for i := range p.run.World.Opts.Load.PubSub {
		p.startSubscriber(i + 1)
	}
	if p.rand.IntN(2) == 0 {
		p.seekLater()
	}
}

func (p *pubsubLoad) exactlyOnce() bool { return p.sub.Settings.ExactlyOnce == model.On }

// mayBeDeleted reports whether retention, compaction or a deletion may have taken a message as acked.
func (p *pubsubLoad) mayBeDeleted(at call.PartitionOffset) bool {
	return p.run.retains() || p.run.compaction != nil || (at.Partition == 0 && at.Offset < p.run.World.Deletable)
}

// checkReceived compares a delivery with the earlier ones that are not settled, and whose leases must last.
func (p *pubsubLoad) checkReceived(by *subscriber, d *received, q *call.Pull) {
	w := p.run.World
	name := messageInGeneration{d.At, d.Generation}
	m := p.messages[name]
	if m == nil {
		m = &subscribedMessage{key: d.Key}
		p.messages[name] = m
	}
	d.record = m
	p.generation = max(p.generation, d.Generation)
	m.latest = max(m.latest, d.Delivery)
	p.checkConfirmedIsLatest(d)
	own := uint32(0)
	for _, s := range p.subscribers {
		for _, other := range s.Held {
			if other.Delivery > d.Delivery || other.leasedUntil <= w.Loop.Now {
				continue
			}
			if other.Generation < d.Generation {
				p.checkSeekWaited(by, d, s, other)
			}
			if other.Generation != d.Generation {
				continue
			}
			sameKey := d.Key != 0 && other.Key == d.Key && other.At.Partition == d.At.Partition
			if other.At == d.At || (sameKey && s != by) {
				w.Violate(pubsubOneHolder, "%s received %d@%d while %s holds %d@%d", by.name, d.At.Partition, d.At.Offset,
					s.name, other.At.Partition, other.At.Offset)
			}
			if sameKey && s == by && q.Buffered.OnePerKey {
				w.Violate(pubsubOnePerKey, "%s received %d@%d while it holds %d@%d", by.name, d.At.Partition, d.At.Offset,
					other.At.Partition, other.At.Offset)
			}
			if s == by && p.mustBeLeased(other) && other.countsToward(d) {
				own++
			}
		}
	}
	if by.kind == namedStream && own >= q.MaxInFlight {
		w.Violate(pubsubFlowControl, "%s received a message while it holds %d of %d", by.name, own, q.MaxInFlight)
	}
}

// mustBeLeased reports whether only its own ack or nack can have ended a lease that has not expired.
func (p *pubsubLoad) mustBeLeased(d *received) bool {
	if p.sub.Settings.KeyOrdered {
		return true
	}
	// docs/reference/pubsub.md: "Without ordering or exactly-once delivery, an earlier delivery's ID acknowledges the
	// message".
	mayHaveLateAck := !p.exactlyOnce() && d.record.succeeded != 0
	return !mayHaveLateAck && !p.mayBeDeleted(d.At)
}

func (p *pubsubLoad) noteSuccess(d *received) {
	m := d.record
	if m.succeeded == 0 {
		p.handled++
	}
	m.succeeded = max(m.succeeded, d.Delivery)
}

func (p *pubsubLoad) noteConfirmed(d *received) {
	m := d.record
	if m.confirmed != 0 && !p.mayBeDeleted(d.At) {
		p.run.World.Violate(pubsubExactlyOnce, "the acks of deliveries %d and %d of %d@%d were both confirmed",
			m.confirmed, d.Delivery, d.At.Partition, d.At.Offset)
	}
	m.confirmed = d.Delivery
	d.isConfirmed = true
	p.checkConfirmedIsLatest(d)
}

func (p *pubsubLoad) checkConfirmedIsLatest(d *received) {
	if m := d.record; m.confirmed != 0 && m.latest > m.confirmed {
		p.run.World.Violate(pubsubExactlyOnce, "%d@%d has delivery %d after the confirmed ack of delivery %d",
			d.At.Partition, d.At.Offset, m.latest, m.confirmed)
	}
}

// drainPubSub waits until the subscription has no backlog and every ack has its result, and stops the subscribers.
func (r *Runner) drainPubSub() string {
	p := r.pubsub
	if p == nil {
		return ""
	}
	defer func() { p.finished = true }()
	if p.sub == nil {
		return ""
	}
	for {
		handled, generation := p.handled, p.generation
		why := p.awaitDrained()
		if why == "" && p.generation != generation {
			continue // a late seek may have followed the report of an empty backlog
		}
		if why == "" || p.handled == handled {
			return why
		}
	}
}

func (p *pubsubLoad) awaitDrained() string {
	lag := p.run.pollLag(p.rand, "pubsub", p.sub.Ref())
	return p.run.Eventually(p.run.World.Opts.Liveness, func() string {
		if why := lag(); why != "" {
			return why
		}
		for _, s := range p.subscribers {
			if open := len(s.Held) + s.settling; open > 0 {
				return fmt.Sprintf("undrained: %s has %d unsettled messages", s.name, open)
			}
		}
		return ""
	})
}

// checkSubscribed judges the messages of the final logs, by their deliveries since the last seek.
func (r *Runner) checkSubscribed() {
	p := r.pubsub
	if p == nil || p.sub == nil {
		return
	}
	for _, log := range r.Final.Logs {
		if log.Topic != p.sub.TopicName {
			continue
		}
		previous := map[uint32]*subscribedMessage{}
		for _, stored := range log.Messages {
			at := call.PartitionOffset{Partition: log.Partition, Offset: stored.Offset}
			m := p.messages[messageInGeneration{at, p.generation}]
			switch {
			case stored.Only != "" || p.mayBeDeleted(at):
				continue
			case m == nil || m.succeeded == 0:
				r.World.Violate(pubsubLosesNothing, "%d@%d was never handled", at.Partition, at.Offset)
				continue
			case p.exactlyOnce() && m.confirmed == 0:
				r.World.Violate(pubsubExactlyOnce, "%d@%d is acked, but no ack was confirmed", at.Partition, at.Offset)
			case m.key != 0 && m.succeeded < m.latest:
				r.World.Violate(pubsubEndsOnLast, "%d@%d is acked, but the handler of its last delivery did not succeed",
					at.Partition, at.Offset)
			case m.key != 0 && previous[m.key] != nil && previous[m.key].succeeded > m.succeeded:
				r.World.Violate(pubsubEndsOnLast, "%d@%d was not handled again after the previous message of its key",
					at.Partition, at.Offset)
			}
			previous[m.key] = m
		}
	}
}
