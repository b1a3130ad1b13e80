package subscription

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A broken member fails each message at once, so it is always free, and would use up all attempts while others work.
// In shared mode, a member that keeps failing therefore gets no retries while another one is healthy. It still gets
// untried messages, and now and then one retry, so that it can show that it works again. A long job shows that before
// it ends: a member that keeps a message through its *probation* gets all retries but the last attempts. A broken
// worker that exits at each failure returns as a new member. Once one has failed before any success, last attempts
// therefore go only to members that have shown that they work, if there are any. A nack does not count against such a
// member if the message has failed on two others. Last attempts also wait a minute for a working member to return, as
// in a deploy, and a new leader takes a moment to see who works.
//
// One of Google's libraries that is stopping keeps its stream while its handlers end. It nacks the next response, and
// reads no further one. After a single nack, a stream therefore leaves retries to the members that wait for messages,
// until it has read one that it got later. Once several streams have nacked, any stream with a running handler may
// be next. Those leave retries to a member that holds nothing, and get no last attempt before they have passed a
// probation. A share consumer that is stopping releases what its last poll returns. None of this is replicated.

const (
	// failingAfter is the number of nacked messages without an ack from which a member is failing.
	failingAfter = 3
	// trialInterval is the time between the retries that a failing member gets.
	trialInterval = 5 * time.Second
	// minStopping is the number of members that may be stopping from which the others are suspected too.
	minStopping = 3
	// nackTime is how long a member that fails at once or is stopping needs to return a message.
	nackTime = 1500 * time.Millisecond
	// closeTime is how long a stream that is stopping may stay open once it holds nothing.
	closeTime = 5 * time.Second
	// returnTime is how long a working member may be away while last attempts wait for it.
	returnTime = time.Minute
	// maxExpiryJitter bounds the random delay after a message that has failed before expires in a stream.
	maxExpiryJitter = 2 * time.Second
)

// outcomes is what became of a member's latest deliveries.
type outcomes struct {
	ackedAt        model.Mono // 0: never
	failures       int        // of deliveries from firstFailed on, none of which it has acked
	firstFailed    uint64     // a delivery
	firstFailedAt  model.Mono
	slowestFailure time.Duration // among those, from the delivery to the nack
	trialAt        model.Mono    // the earliest time of its next retry, while it is failing
	// nackedAfter is the subscription's number of deliveries at the latest nack or expiry of a Pub/Sub stream or a
	// share consumer. It is 0 once that has acked or extended a later delivery.
	nackedAfter uint64
	returnedAt  model.Mono // the time of that nack or expiry
	// probationFrom is the first delivery since its latest nack or suspicion, or model.Never before that.
	probationFrom model.Mono
}

func (o *outcomes) mayBeStopping() bool { return o.nackedAfter != 0 }

func (o *outcomes) isFailing() bool { return o.failures >= failingAfter }

func (o *outcomes) isOnProbation(now model.Mono) bool {
	if o.probationFrom == 0 {
		return false
	}
	return o.probationFrom == model.Never || now.Sub(o.probationFrom) < max(nackTime, 2*o.slowestFailure)
}

func (o *outcomes) delivered(now model.Mono) { o.probationFrom = min(o.probationFrom, now) }

// isProven reports whether the member has acked a message, or has kept one without any failure.
func (o *outcomes) isProven(now model.Mono, held memberBacklog) bool {
	keepsMessage := o.failures == 0 && held.leased > 0 && now.Sub(held.since) >= nackTime
	return o.ackedAt != 0 || keepsMessage
}

func (o *outcomes) acked(now model.Mono, delivery uint64) {
	o.ackedAt = now
	// An older job may have begun before the member broke.
	if delivery >= o.firstFailed {
		o.failures = 0
		o.slowestFailure = 0
	}
	o.read(delivery)
}

// read takes an ack or an extension.
func (o *outcomes) read(delivery uint64) {
	if delivery > o.nackedAfter {
		o.nackedAfter = 0
	}
}

func (o *outcomes) nacked(now model.Mono, delivery uint64, heldFor time.Duration) {
	if o.failures == 0 {
		o.firstFailed = delivery
		o.firstFailedAt = now
	}
	if !o.isFailing() {
		o.failures++
		o.trialAt = now.Add(trialInterval)
	}
	o.slowestFailure = max(o.slowestFailure, heldFor)
	o.probationFrom = model.Never
}

// succeeded implements delivery.
func (d *sharedDelivery) succeeded(now model.Mono, at state.Place) {
	held := d.st.Partition(at.Partition).Leases().Find(at.Offset)
	c := d.workers[held.Session]
	if c == nil || !held.State.HasLease() {
		return
	}
	c.noteSettled(now, held)
	c.outcomes.acked(now, held.Delivery)
	d.lastToSucceed = &c.outcomes
}

// succeeded implements delivery. Only a partition's owner can retry its messages.
func (*orderedDelivery) succeeded(model.Mono, state.Place) {}

// noteFailures charges nacked messages to the members that hold them. An outdated nack says nothing about those.
func (d *sharedDelivery) noteFailures(now model.Mono, items []state.Returned) {
	isCharged := map[state.Place]bool{} // a nack can name a message twice
	for i := range items {
		at := state.Place{Partition: items[i].Partition, Offset: items[i].Offset}
		held, _ := d.st.Returned(&items[i])
		c := d.workers[held.Session]
		if c == nil || isCharged[at] {
			continue
		}
		isCharged[at] = true
		c.noteSettled(now, held)
		leasedAt := d.leaseOf(at).Since
		isNew := c.outcomes.ackedAt == 0
		if isNew {
			d.newMemberFailedAt = now
		}
		// Retries go to idle members, so a few bad messages would make all of those count as failing.
		note := d.noted(items[i].Partition).notes.find(items[i].Offset)
		if isNew || !note.hasFailedOnTwoOthers(d.st.NameOf(held.Session)) {
			c.outcomes.nacked(now, held.Delivery, now.Sub(leasedAt))
		}
	}
	d.noteReturns(now, items)
}

func (n *failureNote) addFailedOn(member model.MemberID) {
	if n.failedOn[0] == "" {
		n.failedOn[0] = member
	} else if n.failedOn[1] == "" && n.failedOn[0] != member {
		n.failedOn[1] = member
	}
}

func (n *failureNote) hasFailedOnTwoOthers(member model.MemberID) bool {
	return n.failedOn[1] != "" && n.failedOn[0] != member && n.failedOn[1] != member
}

// noteReturns marks the streams and share consumers whose leases are about to end without an ack.
func (d *sharedDelivery) noteReturns(now model.Mono, items []state.Returned) {
	for i := range items {
		held, _ := d.st.Returned(&items[i])
		c := d.workers[held.Session]
		if c == nil || !held.Policy.OutlivesSession {
			continue
		}
		if c.client == nil && !d.st.Session(held.Session).IsShareConsumer() {
			continue
		}
		isFirstReturn := !c.outcomes.mayBeStopping()
		c.outcomes.nackedAfter = d.st.Deliveries()
		c.outcomes.returnedAt = now
		if isFirstReturn {
			d.suspectStreams(now)
		}
	}
}

// suspectStreams puts all streams on probation when the number of stopping members reaches minStopping. Bad messages
// may have reached that before a deploy, so further returns do too. They leave time to pass a probation, or frequent
// bad messages would keep their own last attempts from every stream.
func (d *sharedDelivery) suspectStreams(now model.Mono) {
	stopping, _ := d.countStopping(now)
	isTooSoon := stopping > minStopping && isWithin(d.suspectedAt, now, 2*nackTime)
	if stopping < minStopping || isTooSoon {
		return
	}
	d.suspectedAt = now
	for _, c := range d.workers { // order: it only sets a field of each
		if c.client != nil {
			c.outcomes.probationFrom = model.Never
		}
	}
}

// inheritMembers starts a leadership, in which no member has shown anything yet. Any Pub/Sub stream may be stopping.
func (d *sharedDelivery) inheritMembers(now model.Mono) {
	for i := range d.st.Members() {
		if mb := &d.st.Members()[i]; mb.Consumer() == call.ConsumerPubSubStream {
			d.workers[mb.Joined()] = &competing{client: newStreamClient(mb), outcomes: outcomes{probationFrom: model.Never}}
		}
	}
	if d.st.HasFailures() {
		d.inheritedFailuresAt = now
		d.newMemberFailedAt = now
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
	if !d.st.HasFailures() {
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

// minDelay implements delivery.
func (d *sharedDelivery) minDelay(h group.Host, f *state.Failure, t *terms) time.Duration {
	// A subscriber that restarts at a fixed interval would otherwise get the message each time that it is stopping.
	if f.Cause() == state.CauseTimedOut && f.Attempts() > 1 && d.mayHaveStoppingStream() {
		return time.Duration(h.Rand() % uint64(maxExpiryJitter))
	}
	if !t.isLastAttempt(f) {
		return 0
	}
	// If many members stop at once, each attempt can go to another one that has not shown it yet, within a fraction of
	// a second.
	if stopping, others := d.countStopping(h.Now()); stopping >= max(int(f.Attempts()), minStopping) && others > 1 {
		return nackTime
	}
	return 0
}

// minDelay implements delivery.
func (*orderedDelivery) minDelay(group.Host, *state.Failure, *terms) time.Duration { return 0 }

func (d *sharedDelivery) mayHaveStoppingStream() bool {
	for _, c := range d.workers { // order: any one decides
		if c.client != nil && c.outcomes.mayBeStopping() {
			return true
		}
	}
	return false
}

// limitRetries returns the terms of a member's pull, without the retries that it leaves to other members.
func (d *sharedDelivery) limitRetries(h group.Host, session uint64, t *terms) *terms {
	c, now := d.workers[session], h.Now()
	// The failures of probes use no attempts.
	if c == nil || t.probing {
		return t
	}
	b := d.backlog(h, t)
	held := b.member(session)
	isBroken := c.outcomes.isFailing() && d.hasHealthyMember(now, b, anyMember)
	isUnproven := isWithin(d.newMemberFailedAt, now, d.hungAfter()) && !c.outcomes.isProven(now, held)
	mayBeBroken := isUnproven && d.hasHealthyMember(now, b, provenMember)
	isSuspected := c.outcomes.mayBeStopping() && !c.hasStayedIdle(now, held)
	isStopping := isSuspected && d.hasRunningMember(now, b, held.leased > 0)
	yieldsToIdle := c.client != nil && held.leased > 0 && d.prefersIdleMember(now, b)
	yieldsAll := isStopping || yieldsToIdle || (isBroken && c.outcomes.isOnProbation(now))
	// In a share group, Kafka offers a released record to any member. Only the last attempt differs, because the record
	// would be lost. A Pub/Sub stream on the same subscription is no such member.
	isInShareGroup := t.shareGroup && c.client == nil

	var limited terms
	switch {
	case yieldsAll && !isInShareGroup:
		limited = t.withoutRetries()
	case isBroken || mayBeBroken || d.awaitsWorkingMember(now, c) || d.mayStopNext(now, c, held):
		limited = t.withoutLastAttempts()
	default:
		return t
	}
	return &limited
}

// hasStayedIdle reports whether a stream that works has held nothing for so long that it would have closed if it were
// stopping. Without new messages it cannot show that otherwise, and the other members may all be unproven or busy.
func (c *competing) hasStayedIdle(now model.Mono, held memberBacklog) bool {
	o := &c.outcomes
	isIdle := held.leased == 0 && !isWithin(max(o.ackedAt, o.returnedAt), now, closeTime)
	return c.client != nil && o.ackedAt != 0 && isIdle
}

// awaitsWorkingMember reports whether a member that may work is absent or not known yet.
func (d *sharedDelivery) awaitsWorkingMember(now model.Mono, c *competing) bool {
	if len(d.st.Members()) > 1 && isWithin(d.inheritedFailuresAt, now, nackTime) {
		return true
	}
	other := d.lastToSucceed
	if !c.outcomes.isFailing() || other == nil || other.isFailing() {
		return false
	}
	return other.ackedAt > c.outcomes.firstFailedAt && isWithin(other.ackedAt, now, returnTime)
}

// mayStopNext reports whether a member is a busy stream that is suspected with others, and has shown nothing since.
func (d *sharedDelivery) mayStopNext(now model.Mono, c *competing, held memberBacklog) bool {
	isBusyStream := c.client != nil && held.leased > 0 && now.Sub(held.since) < d.hungAfter()
	if !isBusyStream {
		return false
	}
	if c.outcomes.mayBeStopping() {
		// Nacks alone do not show that it is stopping: bad messages cause them too. Nacks from many members at once do.
		stopping, _ := d.countStopping(now)
		return stopping >= minStopping
	}
	return c.outcomes.isOnProbation(now)
}

// hasRunningMember reports whether a member waits for retries that is less likely to be stopping than one that has
// nacked. A stream that is stopping ends once it holds nothing, so only a busy one is more likely than a suspected one.
func (d *sharedDelivery) hasRunningMember(now model.Mono, b *backlog, isNackerBusy bool) bool {
	for session, c := range d.workers { // order: any one decides
		if c.canTakeRetry(now) && (isNackerBusy || !d.mayStopNext(now, c, b.member(session))) {
			return true
		}
	}
	return false
}

// hungAfter bounds the time for which a retry waits for the end of a job.
func (s scope) hungAfter() time.Duration {
	return cmp.Or(s.ls.settings.StuckAfter, model.DefaultStuckAfter)
}

// memberChoice says which members hasHealthyMember considers.
type memberChoice uint8

const (
	anyMember memberChoice = iota
	provenMember
)

// hasHealthyMember reports whether a member is neither failing nor stopping, and takes messages.
func (d *sharedDelivery) hasHealthyMember(now model.Mono, b *backlog, choice memberChoice) bool {
	for i := range d.st.Members() {
		mb := &d.st.Members()[i]
		held := b.member(mb.Joined())
		var seen outcomes
		var askedAt model.Mono
		if c := d.workers[mb.Joined()]; c != nil {
			seen = c.outcomes
			askedAt = c.pulls.askedAt
		}
		// Between a long job's ack and its next pull, a member holds nothing and has not asked for long.
		isAsking := isWithin(max(askedAt, seen.ackedAt), now, trialInterval)
		isWorking := held.leased > 0 && now.Sub(held.since) < d.hungAfter()
		isStopping := d.ls.sessions[mb.ID()].drain != nil || seen.mayBeStopping()
		isChosen := choice == anyMember || seen.isProven(now, held)
		if isChosen && !seen.isFailing() && !isStopping && (isAsking || isWorking) {
			return true
		}
	}
	return false
}

// offerTrial returns a failing member's occasional retry, if one is due. That is never a message's last attempt.
func (d *sharedDelivery) offerTrial(h group.Host, c *competing, t *terms) []offered {
	if !c.outcomes.isFailing() || h.Now() < c.outcomes.trialAt {
		return nil
	}
	var least *call.PartitionOffset
	var leastAttempts uint32
	for i := range d.st.Partitions() {
		p := model.Partition(i)
		if !t.scope.Has(p) {
			continue
		}
		for _, x := range d.retriable(h, p, t) {
			for o := x.From; o < x.To; o++ {
				if attempts := d.st.Partition(p).Attempts(o); least == nil || attempts < leastAttempts {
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
