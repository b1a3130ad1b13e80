package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The code in health*.go measures the progress of one subscription for its diagnosis. It is a coordinator leader's
// memory, so a failover starts the measurements again. It has no timer.
//
// The caller must:
//
//  1. Call Observe before it serves a request, if Due says so, and always before Describe. Only requests and
//     expiring leases change the state, so what Observe sees has held since shortly after the previous call.
//  2. Report every ack and nack, and call Reset after a seek.

// The resolution of the measurements. Their thresholds are in core/call/thresholds.go.
const (
	observeInterval = time.Second
	sampleInterval  = 10 * time.Second
	samples         = int(call.RateWindow/sampleInterval) + 1 // so rates cover 30 to 40 seconds
	// The trend has a sample for each minute.
	trendEvery   = int(time.Minute / sampleInterval)
	trendSamples = int(call.LongWindow / time.Minute)
)

// poisonAfter is how long a message must have been failing when another succeeds, to count as the cause itself.
const poisonAfter = call.NoticeAfter / 2

// healthLease is a partition's first leased message. The zero value is none.
type healthLease struct {
	Holder uint64 // the number of its session, from 1
	Offset model.Offset
	Since  model.Mono
}

// healthObservation is the state of one partition.
type healthObservation struct {
	healthCounts
	Cursor model.Offset
	First  healthLease
	IsBusy bool // a message is leased, or the first one has come back
}

// healthCounts are totals, of which the tracker reports the recent part.
type healthCounts struct {
	Completed uint64 // the cursor, plus the messages that are acked beyond it
	Returned  uint64 // deliveries that ended without an ack
}

type partitionHealth struct {
	healthObservation
	changedAt   model.Mono // of the observation
	firstSince  model.Mono // when First became the first
	waitedUntil model.Mono // its holder's last completion of a delivery that was no later
	overtaken   bool       // its holder has completed a later delivery
	busySince   model.Mono // without a completion
	heldUpAt    model.Mono
	heldUpFor   time.Duration // the longest such time lately, which has ended at heldUpAt
	advancedAt  model.Mono    // the last success or move of the cursor, plus the pauses since
	hasAdvanced bool          // otherwise advancedAt is the start of the measurement
	succeededTo model.Offset
	history     [samples]healthCounts // the oldest first
	trend       [trendSamples]uint64  // a ring of Completed, by the minute since the first sample
}

// holder is the progress of a session that holds a partition's first lease.
type holder struct {
	settledAt   model.Mono // its last ack or nack
	newestLease model.Mono // the start of the latest lease that it has settled
	observedAt  model.Mono
}

// pause is the time [from, to).
type pause struct{ from, to model.Mono }

// healthTracker measures one subscription. The zero value is ready for use.
type healthTracker struct {
	observedAt model.Mono // 0: never
	changedBy  model.Mono // the time from which the last observation has held
	sampledAt  model.Mono // of the newest sample
	sampled    int        // how many were taken since the rates have started
	partitions []partitionHealth
	holders    map[uint64]*holder
	jobs       jobTimer

	pausedAt  model.Mono    // 0: there is no pause, or an earlier leader has begun it
	lastPause pause         // the latest one that has ended
	skipped   time.Duration // by OutcomeTime, in the pauses that have ended

	resumedAt    model.Mono             // the end of the latest pause or outage; 0: none
	recoveredAt  model.Mono             // the end of the latest outage; 0: none
	absentSince  model.Mono             // 0: there is a consumer
	hasReturned  bool                   // a consumer has come back since the last success
	lastSuccess  model.Mono             // 0: none
	streak       []call.PartitionOffset // the different messages that have failed since then, up to call.MinMessages
	firstFailure model.Mono             // since the last success; 0: none
	lastFailure  model.Mono
	failure      healthFailure // the last one
}

// Due reports whether Observe must precede the next request.
func (t *healthTracker) Due(now model.Mono) bool {
	return t.observedAt == 0 || now >= t.observedAt.Add(observeInterval)
}

// Observe takes the state of all partitions.
func (t *healthTracker) Observe(now model.Mono, partitions int, observe func(model.Partition) healthObservation) {
	changedBy := now
	if t.observedAt != 0 {
		changedBy = min(now, t.observedAt.Add(observeInterval))
	}
	t.observedAt = now
	t.changedBy = changedBy
	for i := range partitions {
		o := observe(model.Partition(i))
		if i == len(t.partitions) {
			t.partitions = append(t.partitions,
				partitionHealth{healthObservation: healthObservation{healthCounts: o.healthCounts, Cursor: o.Cursor},
					changedAt: now, advancedAt: now})
			t.sampled = 0 // the new partition has no history
		}
		t.update(&t.partitions[i], o, changedBy)
	}
	for session, h := range t.holders { // order: only deletes
		if h.observedAt != now {
			delete(t.holders, session)
		}
	}
	t.sample(now)
}

func (t *healthTracker) update(p *partitionHealth, o healthObservation, changedBy model.Mono) {
	if o != p.healthObservation {
		p.changedAt = max(p.changedAt, changedBy)
	}
	hasCompleted := o.Completed != p.Completed
	if busyFor := changedBy.Sub(p.busySince); p.IsBusy && hasCompleted && busyFor >= p.heldUp(changedBy) {
		p.heldUpAt, p.heldUpFor = changedBy, busyFor
	}
	if hasCompleted || !p.IsBusy {
		p.busySince = changedBy
	}
	if o.Cursor != p.Cursor {
		p.advance(changedBy)
	}
	if o.First != p.First {
		p.firstSince = max(changedBy, o.First.Since)
		p.waitedUntil, p.overtaken = 0, false
	}
	p.healthObservation = o
	if o.First.Holder == 0 {
		return
	}
	h := t.holders[o.First.Holder]
	if h == nil {
		if t.holders == nil {
			t.holders = map[uint64]*holder{}
		}
		h = &holder{}
		t.holders[o.First.Holder] = h
	}
	h.observedAt = t.observedAt
	// A consumer starts its messages roughly in the order of their delivery. While it completes earlier ones,
	// this one may be waiting for a free handler.
	p.overtaken = p.overtaken || h.newestLease > o.First.Since
	if !p.overtaken {
		p.waitedUntil = h.settledAt
	}
}

// heldUp returns the longest time for which a job or a retry has lately kept the partition from completing anything.
func (p *partitionHealth) heldUp(now model.Mono) time.Duration {
	if now.Sub(p.heldUpAt) >= call.LongWindow {
		return 0
	}
	return p.heldUpFor
}

func (p *partitionHealth) advance(at model.Mono) {
	p.advancedAt = max(p.advancedAt, at)
	p.hasAdvanced = true
}

// sample adds the samples that are due. After a quiet time there are several, all with the current values.
func (t *healthTracker) sample(now model.Mono) {
	due := 1
	if t.sampled == 0 {
		t.sampledAt = now
	} else {
		due = int(now.Sub(t.sampledAt) / sampleInterval)
		t.sampledAt = t.sampledAt.Add(time.Duration(due) * sampleInterval)
	}
	for range min(due, trendSamples*trendEvery) {
		for i := range t.partitions {
			p := &t.partitions[i]
			copy(p.history[:], p.history[1:])
			p.history[samples-1] = p.healthCounts
			if t.sampled%trendEvery == 0 {
				p.trend[t.sampled/trendEvery%trendSamples] = p.Completed
			}
		}
		t.sampled++
	}
}

// Reset forgets the measurements after a seek, which makes the earlier positions meaningless.
func (t *healthTracker) Reset() { *t = healthTracker{} }

// FailingFor returns how long a message has been failing by its own fault. It takes the ages of the message's
// first and last failure. The latest pause does not count, but the time before it does: a pause repairs nothing.
func (t *healthTracker) FailingFor(now model.Mono, first, last time.Duration) time.Duration {
	if t.recoveredAt != 0 {
		recovered := now.Sub(t.recoveredAt)
		if last > recovered {
			return 0
		}
		first = min(first, recovered)
	}
	pausedFor := t.lastPause.to.Sub(max(t.lastPause.from, now.Add(-first)))
	return first - max(0, pausedFor)
}

// resumed follows an outage, which says nothing about single messages or about the consumers' speed.
func (t *healthTracker) resumed(now model.Mono) {
	t.recoveredAt = now
	t.restartRates(now)
}

func (t *healthTracker) restartRates(now model.Mono) {
	t.resumedAt = now
	t.sampled = 0
	for i := range t.partitions {
		t.partitions[i].changedAt = now
	}
}

// attended follows Observe, and says whether there is a consumer. One that returns after a long absence starts with no
// time charged to it. That holds only once between two successes, or one that keeps crashing would never count.
func (t *healthTracker) attended(now model.Mono, isAttended bool) {
	if !isAttended {
		t.absentSince = cmp.Or(t.absentSince, t.changedBy)
		return
	}
	wasAbsent := t.absentSince != 0 && now.Sub(t.absentSince) >= call.AlarmAfter
	t.absentSince = 0
	if !wasAbsent || t.hasReturned {
		return
	}
	t.hasReturned = true
	t.sampled = 0
	for i := range t.partitions {
		t.partitions[i].advance(now)
		t.partitions[i].changedAt = now
	}
}

// Paused notes the start of an operator's pause.
func (t *healthTracker) Paused(now model.Mono) { t.pausedAt = now }

// unpaused notes its end. A pause only interrupts failures and the time without progress, or short pauses would hide
// them for ever.
func (t *healthTracker) unpaused(now model.Mono) {
	for i := range t.partitions {
		p := &t.partitions[i]
		p.advancedAt = now.Add(-max(0, t.pausedAt.Sub(p.advancedAt)))
	}
	if t.pausedAt == 0 {
		t.recoveredAt = now // nobody knows how much of a failure's time was the pause
	}
	t.skipped = now.Sub(t.OutcomeTime(now))
	t.lastPause = pause{from: t.pausedAt, to: now}
	t.pausedAt = 0
	t.restartRates(now)
}

// OutcomeTime is the clock for Outcomes. It stops in a pause once the latest outcomes have expired. Failures that
// continue afterwards therefore join the earlier ones, and those that have ended are no alarm.
func (t *healthTracker) OutcomeTime(now model.Mono) model.Mono {
	if t.pausedAt != 0 {
		now = min(now, t.pausedAt.Add(call.RateWindow+sampleInterval))
	}
	return now.Add(-t.skipped)
}

// ResumedAt returns the end of the latest pause or outage, or 0.
func (t *healthTracker) ResumedAt() model.Mono { return t.resumedAt }

// LastSuccess returns the time of the latest ack, or 0.
func (t *healthTracker) LastSuccess() model.Mono { return t.lastSuccess }

// StoppedFor returns how long a partition has not advanced, and whether it has since the measurement began.
func (t *healthTracker) StoppedFor(now model.Mono, n model.Partition) (stoppedFor time.Duration, hasAdvanced bool) {
	p := &t.partitions[n]
	return now.Sub(p.advancedAt), p.hasAdvanced
}

// Settled notes that a session has acked or nacked a message.
func (t *healthTracker) Settled(now model.Mono, lease healthLease) {
	if lease.Holder != 0 {
		t.jobs.settled(now, lease.Since)
	}
	if h := t.holders[lease.Holder]; h != nil {
		h.settledAt = now
		h.newestLease = max(h.newestLease, lease.Since)
	}
}

// Succeeded notes an ack of messages below an offset.
func (t *healthTracker) Succeeded(now model.Mono, p model.Partition, end model.Offset) {
	if len(t.streak) >= call.Repeated && now.Sub(t.firstFailure) >= poisonAfter {
		t.resumed(now)
	}
	t.lastSuccess = now
	t.hasReturned = false
	t.streak = t.streak[:0]
	t.firstFailure = 0
	if int(p) < len(t.partitions) {
		t.partitions[p].succeededTo = max(t.partitions[p].succeededTo, end)
		t.partitions[p].advance(now)
	}
}

// healthFailure is a delivery that ended without an ack.
type healthFailure struct {
	call.PartitionOffset
	Member      model.MemberID
	Error       string
	FailingFor  time.Duration // since the message's first failure
	Unavailable bool          // see call.FailureRun
	// WasOvertaken says that it has failed under an earlier leader, and that later messages are acknowledged.
	WasOvertaken bool
}

// Failed notes a failure. A message that fails although others have succeeded is no sign of an outage.
func (t *healthTracker) Failed(now model.Mono, f healthFailure) {
	if int(f.Partition) >= len(t.partitions) {
		return
	}
	p := &t.partitions[f.Partition]
	p.changedAt = now // no count shows a delivery that was returned unsent
	laterSucceeded := f.Offset < p.succeededTo || f.WasOvertaken
	succeededMeanwhile := t.lastSuccess != 0 && f.FailingFor >= now.Sub(t.lastSuccess)+poisonAfter
	if (laterSucceeded || succeededMeanwhile) && !f.Unavailable {
		return
	}
	if t.firstFailure == 0 {
		t.firstFailure = now
	}
	t.lastFailure = now
	t.failure = f
	if len(t.streak) < call.MinMessages && !slices.Contains(t.streak, f.PartitionOffset) {
		t.streak = append(t.streak, f.PartitionOffset)
	}
}

// Failing describes the failures since the last success.
func (t *healthTracker) Failing(now model.Mono) call.FailureRun {
	if t.lastFailure == 0 {
		return call.FailureRun{}
	}
	if t.firstFailure == 0 {
		return call.FailureRun{LastAgo: max(1, now.Sub(t.lastFailure))}
	}
	return call.FailureRun{
		Messages:    uint32(len(t.streak)),
		For:         now.Sub(t.firstFailure),
		LastAgo:     now.Sub(t.lastFailure),
		Unavailable: t.failure.Unavailable,
		Member:      t.failure.Member,
		Error:       t.failure.Error,
	}
}

// Window returns the time that the counts of Describe cover, or 0 if it is still too short.
func (t *healthTracker) Window(now model.Mono) time.Duration {
	if t.sampled < samples {
		return 0
	}
	return now.Sub(t.sampledAt) + call.RateWindow
}

// Trend returns what a partition has completed during the trend's window.
func (t *healthTracker) Trend(now model.Mono, n model.Partition) call.Advance {
	newest := t.sampled - 1
	firstMinute := max(0, newest/trendEvery-(trendSamples-1))
	window := now.Sub(t.sampledAt) + time.Duration(newest-firstMinute*trendEvery)*sampleInterval
	if t.sampled < samples {
		return call.Advance{}
	}
	p := &t.partitions[n]
	return call.Advance{Window: window, Count: p.Completed - min(p.Completed, p.trend[firstMinute%trendSamples])}
}

// First returns a partition's first lease, as last observed.
func (t *healthTracker) First(p model.Partition) healthLease {
	if int(p) >= len(t.partitions) {
		return healthLease{}
	}
	return t.partitions[p].First
}

// Describe returns a partition's measurements, without the name of the running message's member.
func (t *healthTracker) Describe(now model.Mono, n model.Partition) call.PartitionHealth {
	p := &t.partitions[n]
	out := call.PartitionHealth{IdleFor: now.Sub(p.changedAt)}
	if t.sampled >= samples {
		before := p.history[0]
		out.Completed = p.Completed - min(p.Completed, before.Completed)
		out.Returned = p.Returned - before.Returned
	}
	if p.First.Holder == 0 {
		return out
	}
	started := max(p.firstSince, p.waitedUntil)
	out.Running = call.RunningMessage{Present: true, Offset: p.First.Offset, For: now.Sub(started)}
	return out
}
