package subscription

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file follows how far the client of a Pub/Sub stream has read. The coordinator's leader has one Tracker for
// each such member, because a client's acks and extensions can arrive at any node. The next
// leader learns whether the client extends its leases. Nothing else here is replicated.
//
// A stream is read in order, so an ack, nack or extension of one delivery shows that the client has read all earlier
// ones. Silence shows the opposite only for a client that extends each lease when it receives the message, as Google's
// subscribers do. A client is therefore in one of these states:
//
//	new      -> extends   it extends a lease while it is new, or within shortLease of the delivery
//	new      -> silent    it has not done so in the time that its first delivery needs on a slow link
//	silent   -> extends   it extends a lease within shortLease of the delivery
//
// A silent client is served as by Google's service. The others have a send window, and one that extends also has short
// leases, which its stream renews. Its unread messages are then free soon after the stream has ended.

const (
	// A new client is observed for the time that its first delivery needs at slowLinkRate, within bounds.
	slowLinkRate = 32 << 10 // bytes per second

	// The send window is minWindowBytes, plus what the client can read in windowTime. The buffers of sockets and proxies
	// would take megabytes. On a slow link, the responses to acks and extensions would wait behind those. Python's
	// library sends no further request meanwhile, so the leases of messages that it has read would expire.
	minWindowBytes = 64 << 10
	// The rate of a client that answers within promptAnswer counts promptGain times, so that a burst needs few round
	// trips.
	promptGain = 3
	// maxLosses in a row close it too. Go's library opens a new stream twice a minute while it is stopping, and reads
	// none of them. Each would use an attempt of the same messages. A single loss can be a node's restart.
	maxLosses = 2
)

// receiptTracker is what one client has shown. The zero value is a new client.
type receiptTracker struct {
	extends     bool
	firstSentAt model.Mono    // 0: never
	observation time.Duration // from then on
	losses      int           // since the client last read a delivery

	unread   []receiptDelivery // in ascending order
	lastRead receiptDelivery
	// The deliveries from firstLost to lastLost include those that ended streams have left unread; 0: none.
	firstLost, lastLost uint64

	sentBytes uint64
	readBytes uint64 // including those that were forgotten

	bytesPerSecond float64 // the highest recent rate of reading
	measuredAt     model.Mono
}

type receiptDelivery struct {
	number    uint64
	sentAt    model.Mono
	sentBytes uint64 // of the Tracker, with this delivery
	readBytes uint64 // of the Tracker, when this one was sent
	// firstUnreadAt is when the first byte after readBytes was sent.
	firstUnreadAt model.Mono
}

// receiptResume returns a new leader's tracker of a client. A client that is stopping or full would not show again that
// it extends its leases.
func receiptResume(extendsOnReceipt bool) receiptTracker {
	return receiptTracker{extends: extendsOnReceipt}
}

// ExtendsOnReceipt reports whether the client has been seen to extend a lease soon after its delivery.
func (t *receiptTracker) ExtendsOnReceipt() bool { return t.extends }

// LastRead returns the latest delivery that the client is known to have read, or 0.
func (t *receiptTracker) LastRead() uint64 { return t.lastRead.number }

// firstUnread returns the oldest delivery in the window, or 0.
func (t *receiptTracker) firstUnread() uint64 {
	if len(t.unread) == 0 {
		return 0
	}
	return t.unread[0].number
}

// maxUnreadTime returns how long a lease that the client has not extended can be renewed, if that exceeds its deadline.
func (t *receiptTracker) maxUnreadTime() time.Duration {
	switch {
	case t.extends:
		return streamDeadline
	case t.lastRead.number == 0:
		return t.observation
	}
	return 0
}

func (t *receiptTracker) isObserved(now model.Mono) bool {
	return t.firstSentAt == 0 || now.Sub(t.firstSentAt) < t.observation
}

// observationOf returns how long a new client gets to answer its first delivery. The send window holds back one that
// never extends meanwhile.
func observationOf(bytes uint64, lease time.Duration) time.Duration {
	transfer := time.Duration(bytes) * time.Second / slowLinkRate
	// A client with such a lease answers within it, so only one that has not got the delivery is held back for longer.
	// Node.js's library is one, and divides its link among five streams.
	if lease <= shortLease && 2*transfer > shortLease {
		return min(2*transfer, streamDeadline)
	}
	return min(max(transfer, minObservation), shortLease)
}

// sent takes a new delivery.
func (t *receiptTracker) sent(now model.Mono, number, bytes uint64, lease time.Duration) {
	if t.firstSentAt == 0 {
		t.firstSentAt = now
		t.observation = observationOf(bytes, lease)
	}
	// Nothing else limits the list of a silent client.
	for !t.extends && len(t.unread) > 0 && now.Sub(t.unread[0].sentAt) >= shortLease {
		t.readBytes = t.unread[0].sentBytes
		t.unread = t.unread[1:]
	}
	t.sentBytes += bytes
	sent := receiptDelivery{number: number, sentAt: now, sentBytes: t.sentBytes, readBytes: t.readBytes,
		firstUnreadAt: now}
	if len(t.unread) > 0 {
		sent.firstUnreadAt = t.unread[0].sentAt
	}
	t.unread = append(t.unread, sent)
}

// Settled takes an ack or a nack of one of the client's deliveries.
func (t *receiptTracker) Settled(now model.Mono, number uint64) {
	i, isUnread := slices.BinarySearchFunc(t.unread, number, func(d receiptDelivery, number uint64) int {
		return cmp.Compare(d.number, number)
	})
	if !isUnread {
		return
	}
	t.observation = min(t.observation, now.Sub(t.firstSentAt)+minObservation)
	t.losses = 0
	t.lastRead = t.unread[i]
	t.unread = t.unread[i+1:]
	t.readBytes = t.lastRead.sentBytes

	// The sample includes the deliveries that were ahead of this one, so it starts with the first of them. A client that
	// answers several at once would otherwise seem faster than its link.
	took := max(now.Sub(t.lastRead.firstUnreadAt), time.Millisecond)
	rate := float64(t.readBytes-t.lastRead.readBytes) / took.Seconds()
	if isPrompt := now.Sub(t.lastRead.sentAt) < promptAnswer; isPrompt {
		rate *= promptGain
	}
	if rate >= t.bytesPerSecond || now.Sub(t.measuredAt) >= windowTime {
		t.bytesPerSecond = rate
		t.measuredAt = now
	}
}

// Extended takes an extension of one of the client's deliveries.
func (t *receiptTracker) Extended(now model.Mono, number uint64) {
	t.Settled(now, number)
	isEarly := now.Sub(t.lastRead.sentAt) < shortLease || t.isObserved(now)
	if number == t.lastRead.number && isEarly {
		t.extends = true
	}
}

// Lost empties the window, because the client will never read what is in it.
func (t *receiptTracker) Lost() {
	if len(t.unread) > 0 {
		t.losses++
	}
	t.unread = nil
	t.readBytes = t.sentBytes
}

// Reconnected takes the start of another stream, whose client has not read what remains of the previous one.
func (t *receiptTracker) Reconnected() {
	if len(t.unread) > 0 {
		t.firstLost = cmp.Or(t.firstLost, t.unread[0].number)
		t.lastLost = t.unread[len(t.unread)-1].number
	}
	t.Lost()
}

// WasLost reports whether a delivery that the client has not extended was lost with a stream. A client that does not
// extend its leases on receipt may be working on it.
func (t *receiptTracker) WasLost(number uint64) bool {
	return t.extends && t.firstLost <= number && number <= t.lastLost
}

// Idle reports that the client holds no message. It is not waiting for its handlers to end, then, and starts anew.
func (t *receiptTracker) Idle() {
	t.Lost()
	t.losses = 0
}

// Room returns the bytes that the send window has left. A delivery may exceed them by one message.
func (t *receiptTracker) Room(now model.Mono) uint64 {
	isSilent := !t.extends && !t.isObserved(now)
	if isSilent {
		return math.MaxUint64
	}
	hasStopped := len(t.unread) > 0 && now.Sub(t.unread[0].sentAt) >= maxUnreadAge
	if t.extends && (hasStopped || t.losses >= maxLosses) {
		return 0
	}
	window := minWindowBytes + uint64(t.bytesPerSecond*windowTime.Seconds())
	return window - min(window, t.sentBytes-t.readBytes)
}
