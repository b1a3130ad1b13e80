package subscription

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file has the leader's rules for the messages that a Pub/Sub stream has sent and its client has not read. They
// can wait for longer than any lease, on a slow link or while the library is full, and they are lost if the stream
// ends. The code in receipt*.go says what each client has shown.

func newStreamClient(mb *state.Member) *receiptTracker {
	return new(receiptResume(mb.ExtendsOnReceipt()))
}

// inheritStreams starts a leadership.
func (d *sharedDelivery) inheritStreams() {
	for i := range d.st.Members() {
		if mb := &d.st.Members()[i]; mb.Consumer() == call.ConsumerPubSubStream {
			d.workers[mb.Joined()] = &competing{client: newStreamClient(mb)}
		}
	}
}

// noteStream takes a member's delivery, before it is planned.
func (c *competing) noteStream(req *call.Deliver, mb *state.Member) {
	consumer := call.DecodeConsumer(req.Consumer, req.Detached != nil, req.PullSequence, req.Buffered)
	if consumer == call.ConsumerPubSubStream && c.client == nil {
		c.client = newStreamClient(mb)
	}
}

// noteSequence takes the sequence number of a member's pull, before it is granted. Each stream starts at its own
// opening time and counts up by one, so a larger step is the first pull of another stream.
func (d *sharedDelivery) noteSequence(h group.Host, c *competing, req *call.Grant, t *terms) {
	// A new leader can have recorded a delivery whose grant came from the previous one.
	latest := max(c.sequence, d.st.Member(req.Member).Sequence())
	if c.client == nil || req.PullSequence <= latest+1 {
		return
	}
	c.client.Reconnected()
	d.summaries = backlogSummaries{}
	*t = d.memberTerms(h, d.st.Member(req.Member), limitsOfGrant(req))
}

// isUnreceived reports whether a lease was sent on an earlier stream of a client that has not read it.
func (d *sharedDelivery) isUnreceived(l *lease.Timed) bool {
	c := d.workers[l.Session]
	return c != nil && c.client != nil && !l.IsExtended && c.client.WasLost(l.Delivery)
}

// unreceived implements delivery.
func (d *sharedDelivery) unreceived(h group.Host, mb *state.Member, t *terms) uint64 {
	if c := d.workers[mb.Joined()]; c == nil || c.client == nil {
		return 0
	}
	return d.backlog(h, t).member(mb.Joined()).unreceived
}

// unreceived implements delivery.
func (*orderedDelivery) unreceived(group.Host, *state.Member, *terms) uint64 { return 0 }

// sendRoom returns the bytes that a member's send window has left.
func (c *competing) sendRoom(now model.Mono, held memberBacklog) uint64 {
	if c.client == nil {
		return math.MaxUint64
	}
	if held.leased == 0 {
		c.client.Idle()
	} else if held.latestDelivery < c.client.firstUnread() {
		c.client.Lost() // the leases have expired, or were ended by a seek or taken back
	}
	return c.client.Room(now)
}

// hasShortLeases reports whether a client's leases last for shortLease until it extends them.
func (d *sharedDelivery) hasShortLeases(client *receiptTracker) bool {
	if client == nil || !client.ExtendsOnReceipt() {
		return false
	}
	isExactlyOnce := d.st.ExactlyOnce().On || d.ls.settings.ExactlyOnce == model.On
	return !isExactlyOnce
}

// acked implements delivery.
func (d *sharedDelivery) acked(now model.Mono, at state.Place) {
	d.noteSettled(now, d.st.Partition(at.Partition).Leases().Find(at.Offset))
}

// acked implements delivery.
func (*orderedDelivery) acked(model.Mono, state.Place) {}

// noteSettled takes an ack or a nack of a lease.
func (d *sharedDelivery) noteSettled(now model.Mono, held lease.Lease) {
	if c := d.workers[held.Session]; c != nil && c.client != nil {
		c.client.Settled(now, held.Delivery)
	}
}

// noteExtended takes a client's extension of a session's delivery. It reports whether that may have made room.
func (d *sharedDelivery) noteExtended(h group.Host, session, delivery uint64) (hasOpened bool) {
	c := d.workers[session]
	if c == nil || c.client == nil {
		return false
	}
	wasClosed := c.client.Room(h.Now()) == 0
	wasShort := d.hasShortLeases(c.client)
	c.client.Extended(h.Now(), delivery)
	if !wasShort && d.hasShortLeases(c.client) {
		for p := range d.st.Partitions() {
			part := d.noted(model.Partition(p))
			part.notes.timers.Shorten(part.Leases(), session, h.Now().Add(shortLease))
		}
	}
	return wasClosed
}

// noteExtensions takes the deliveries that a client's request names.
func (d *sharedDelivery) noteExtensions(h group.Host, req *call.ExtendLeases) {
	// A stream uses its own name when it changes a deadline for its client, which then has shown nothing.
	if d.st.Member(req.Member) != nil || len(req.Deliveries) != len(req.Offsets) {
		return
	}
	hasOpened := false
	var previous, latestEnded uint64
	for i, o := range req.Offsets {
		delivery := req.Deliveries[i]
		if delivery == previous || d.st.InRange(o.Partition) != nil {
			continue
		}
		previous = delivery
		held := d.st.Partition(o.Partition).Leases().Find(o.Offset)
		if held.State.HasLease() && held.Delivery == delivery {
			hasOpened = d.noteExtended(h, held.Session, delivery) || hasOpened
		} else {
			latestEnded = max(latestEnded, delivery)
		}
	}
	// Go's library sends its acks first. With quick handlers, all of its extensions name leases that have ended.
	for i := 0; latestEnded != 0 && i < len(d.st.Members()); i++ {
		session := d.st.Members()[i].Joined()
		if c := d.workers[session]; c != nil && c.client != nil && c.client.LastRead() == latestEnded {
			d.noteExtended(h, session, latestEnded)
		}
	}
	if hasOpened {
		d.m.wake(h, d.st.ID())
	}
}

// serveExtendUnread implements call.ExtendUnread.
func (m *Machine) serveExtendUnread(h group.Host, w *wait, st *state.Subscription, req *call.ExtendUnreadLeases) {
	err := checkExtension(req.Extension)
	if len(req.Deliveries) > call.MaxUnreadDeliveries {
		err = model.Invalid("deliveries", "has %d entries; at most %d are allowed", len(req.Deliveries),
			call.MaxUnreadDeliveries)
	}
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	m.lead.subscription(st.ID()).renew(req.Member, h.Now())
	unextended := m.delivery(st).renewUnread(h, req)
	// The caller forgets the other deliveries, so a leader that was replaced must not answer.
	m.confirm(h, w, &call.UnreadExtended{Deliveries: unextended}, nil)
}

// renewUnread implements delivery.
func (*orderedDelivery) renewUnread(group.Host, *call.ExtendUnreadLeases) []uint64 { return nil }

// renewUnread implements delivery.
func (d *sharedDelivery) renewUnread(h group.Host, req *call.ExtendUnreadLeases) []uint64 {
	renewal := lease.Renewal{Deliveries: setOf(req.Deliveries), Deadline: h.Now().Add(req.Extension),
		MaxAge: streamDeadline, LastRead: math.MaxUint64}
	if mb := d.st.Member(req.Member); mb != nil {
		c := d.worker(req.Member)
		renewal.MaxAge = cmp.Or(c.pullLease, streamDeadline)
		var lastRead uint64
		if c.client != nil {
			lastRead = c.client.LastRead()
			renewal.MaxAge = max(renewal.MaxAge, c.client.maxUnreadTime())
		}
		if d.isWorking(mb.Joined(), req.Deliveries) {
			renewal.LastRead = lastRead
		}
	}
	unextended := map[uint64]bool{}
	for p := range d.st.Partitions() {
		part := d.noted(model.Partition(p))
		part.notes.timers.Renew(part.Leases(), &renewal, unextended)
	}
	return slices.Sorted(maps.Keys(unextended))
}

// isWorking reports whether a session holds a message that its client has read and keeps leased. Its stream names the
// deliveries that it does not know to be extended, so earlier ones count too, which a new leader cannot tell otherwise.
func (d *sharedDelivery) isWorking(session uint64, named []uint64) bool {
	if len(named) == 0 {
		return false
	}
	firstNamed := slices.Min(named)
	for p := range d.st.Partitions() {
		for l := range d.noted(model.Partition(p)).timedLeases() {
			wasRead := l.IsExtended || l.Delivery < firstNamed
			if l.Session == session && l.State.Expires() && wasRead {
				return true
			}
		}
	}
	return false
}
