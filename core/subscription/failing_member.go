package subscription

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// A broken member fails each message at once, so it is always free, and would use up all attempts while others work.
// In shared mode, a member that keeps failing therefore gets no retries while another one is healthy. It still gets
// untried messages, and now and then one retry, so that it can show that it works again.
//
// One of Google's libraries that is stopping keeps its stream while its handlers end. It nacks the next response, and
// reads no further one. After a single nack, a stream therefore leaves retries to the members that wait for messages,
// until it has acked one that it got later. Once several streams have done that, any stream with a running handler may
// be next, so those leave retries to a member that holds nothing. A share consumer that is stopping releases what its
// last poll returns. None of this is replicated.

const (
	// failingAfter is the number of nacked messages without an ack from which a member is failing.
	failingAfter = 3
	// trialInterval is the time between the retries that a failing member gets.
	trialInterval = 5 * time.Second
	// lastAttemptDelay gives other messages time to show which members are stopping. It applies once minStopping of
	// them may be.
	minStopping      = 3
	lastAttemptDelay = 1500 * time.Millisecond
	// maxExpiryJitter bounds the random delay after a message that has failed before expires in a stream.
	maxExpiryJitter = 2 * time.Second
)

// outcomes is what became of a member's latest deliveries.
type outcomes struct {
	failures int        // since its last ack
	trialAt  model.Mono // the earliest time of its next retry, while it is failing
	// nackedAfter is the subscription's number of deliveries at the latest nack or expiry of a Pub/Sub stream or a
	// share consumer. It is 0 once that has acked a later delivery.
	nackedAfter uint64
}

func (o *outcomes) mayBeStopping() bool { return o.nackedAfter != 0 }

func (o *outcomes) isFailing() bool { return o.failures >= failingAfter }

// succeeded implements delivery.
func (d *sharedDelivery) succeeded(now model.Mono, at place) {
	held := d.st.partitions[at.partition].leases.Find(at.offset)
	c := d.workers[held.Session]
	if c == nil || !held.State.HasLease() {
		return
	}
	c.noteSettled(now, held)
	c.outcomes.failures = 0
	if held.Delivery > c.outcomes.nackedAfter {
		c.outcomes.nackedAfter = 0
	}
}

// succeeded implements delivery. Only a partition's owner can retry its messages.
func (*orderedDelivery) succeeded(model.Mono, place) {}

// noteFailures charges nacked messages to the members that hold them. An outdated nack says nothing about those.
func (d *sharedDelivery) noteFailures(now model.Mono, items []returned) {
	for i := range items {
		held, _ := d.st.returned(&items[i])
		c := d.workers[held.Session]
		if c == nil {
			continue
		}
		c.noteSettled(now, held)
		if !c.outcomes.isFailing() {
			c.outcomes.failures++
			c.outcomes.trialAt = now.Add(trialInterval)
		}
	}
	d.noteReturns(items)
}

// noteReturns marks the streams and share consumers whose leases are about to end without an ack.
func (d *sharedDelivery) noteReturns(items []returned) {
	for i := range items {
		held, _ := d.st.returned(&items[i])
		c := d.workers[held.Session]
		if c == nil || !held.Policy.OutlivesSession {
			continue
		}
		mb := d.st.session(held.Session)
		if isShare := mb != nil && mb.consumer == call.ConsumerShare; isShare || c.client != nil {
			c.outcomes.nackedAfter = d.st.deliveries
		}
	}
}

// countStopping returns the number of members that may be stopping, and of the others that wait for messages.
func (d *sharedDelivery) countStopping(now model.Mono) (stopping, others int) {
	for _, c := range d.workers { // order: it only counts
		if c.outcomes.mayBeStopping() {
			stopping++
		} else if c.canTakeRetry(now) {
			others++
		}
	}
	return stopping, others
}

// canTakeRetry reports whether a member waits for messages, and is neither failing nor known to be stopping.
func (c *competing) canTakeRetry(now model.Mono) bool {
	return !c.outcomes.mayBeStopping() && !c.outcomes.isFailing() && isWithin(c.pulls.askedAt, now, waitMemory)
}

// prefersIdleMember reports whether several members may be stopping, while another waits for a retry and holds nothing.
func (d *sharedDelivery) prefersIdleMember(now model.Mono, b *backlog) bool {
	if !d.st.hasFailures() {
		return false // the common case visits no member
	}
	if stopping, _ := d.countStopping(now); stopping < minStopping {
		return false
	}
	for session, c := range d.workers { // order: any one decides
		if c.canTakeRetry(now) && b.member(session).leased == 0 {
			return true
		}
	}
	return false
}

func (s *subscription) hasFailures() bool {
	for i := range s.partitions {
		if len(s.partitions[i].failed) > 0 {
			return true
		}
	}
	return false
}

// minDelay implements delivery.
func (d *sharedDelivery) minDelay(h host.Group, f *failure, t *terms) time.Duration {
	// A subscriber that restarts at a fixed interval would otherwise get the message each time that it is stopping.
	if f.cause == causeTimedOut && f.attempts > 1 && d.mayHaveStoppingStream() {
		return time.Duration(h.Rand() % uint64(maxExpiryJitter))
	}
	if isLastAttempt := f.attempts+1 == t.attempts; !isLastAttempt {
		return 0
	}
	// If many members stop at once, each attempt can go to another one that has not shown it yet, within a fraction of
	// a second.
	if stopping, others := d.countStopping(h.Now()); stopping >= max(int(f.attempts), minStopping) && others > 1 {
		return lastAttemptDelay
	}
	return 0
}

// minDelay implements delivery.
func (*orderedDelivery) minDelay(host.Group, *failure, *terms) time.Duration { return 0 }

func (d *sharedDelivery) mayHaveStoppingStream() bool {
	for _, c := range d.workers { // order: any one decides
		if c.client != nil && c.outcomes.mayBeStopping() {
			return true
		}
	}
	return false
}

// yieldsRetries reports whether a member leaves the retries to another one.
func (d *sharedDelivery) yieldsRetries(h host.Group, session uint64, t *terms) bool {
	c := d.workers[session]
	// The failures of probes use no attempts. In a share group, Kafka offers a released record to any member, but a
	// Pub/Sub stream on the same subscription is none of those.
	if c == nil || t.probing || (t.shareGroup && c.client == nil) {
		return false
	}
	if c.outcomes.mayBeStopping() {
		if _, others := d.countStopping(h.Now()); others > 0 {
			return true
		}
	}
	b := d.backlog(h, t)
	if isBusyStream := c.client != nil && b.member(session).leased > 0; isBusyStream && d.prefersIdleMember(h.Now(), b) {
		return true
	}
	return c.outcomes.isFailing() && d.hasHealthyMember(h, t)
}

// hasHealthyMember reports whether a member is neither failing nor stopping, and takes messages.
func (d *sharedDelivery) hasHealthyMember(h host.Group, t *terms) bool {
	b, hungAfter := d.backlog(h, t), cmp.Or(d.ls.settings.StuckAfter, model.DefaultStuckAfter)
	for i := range d.st.members {
		other := d.st.members[i].joined
		c := d.workers[other]
		isFailing := c != nil && c.outcomes.isFailing()
		isAsking := c != nil && isWithin(c.pulls.askedAt, h.Now(), trialInterval)
		isWorking := b.member(other).leased > 0 && h.Now().Sub(b.member(other).since) < hungAfter
		isDraining := d.ls.sessions[d.st.members[i].id].drain != nil
		isStopping := isDraining || (c != nil && c.outcomes.mayBeStopping())
		if !isFailing && !isStopping && (isAsking || isWorking) {
			return true
		}
	}
	return false
}

// offerTrial returns a failing member's occasional retry, if one is due. That is never a message's last attempt.
func (d *sharedDelivery) offerTrial(h host.Group, c *competing, t *terms) []offered {
	if !c.outcomes.isFailing() || h.Now() < c.outcomes.trialAt {
		return nil
	}
	var least *call.PartitionOffset
	var leastAttempts uint32
	for i := range d.st.partitions {
		p := model.Partition(i)
		if !t.scope.Has(p) {
			continue
		}
		for _, x := range d.retriable(h, p, t) {
			for o := x.from; o < x.to; o++ {
				if attempts := d.st.partitions[p].attempts(o); least == nil || attempts < leastAttempts {
					least, leastAttempts = &call.PartitionOffset{Partition: p, Offset: o}, attempts
				}
			}
		}
	}
	if least == nil || leastAttempts+1 == t.attempts {
		return nil
	}
	c.outcomes.trialAt = h.Now().Add(trialInterval)
	return []offered{single(least.Partition, least.Offset)}
}
