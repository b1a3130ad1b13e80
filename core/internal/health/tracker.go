package health

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/breaker"
)

const (
	observeInterval = time.Second
	// Rates cover the samples, so 30 to 40 seconds.
	sampleInterval = 10 * time.Second
	samples        = 4

	// poisonAfter is how long a message must have been failing when another succeeds, to count as the cause itself.
	poisonAfter = 5 * time.Second
)

// Lease is a partition's first leased message. The zero value is none.
type Lease struct {
	Holder uint64 // the number of its session, from 1
	Offset model.Offset
	Since  model.Mono
}

// Observation is the state of one partition.
type Observation struct {
	Completed uint64 // the cursor, plus the messages that are acked beyond it
	First     Lease
}

type partition struct {
	Observation
	changedAt   model.Mono // of the observation
	firstSince  model.Mono // when First became the first
	overtakenAt model.Mono // when its holder had completed a later delivery; 0: it has not
	succeededTo model.Offset
	history     [samples]uint64 // of Completed, the oldest first
}

// holder is the progress of a session that holds a partition's first lease.
type holder struct {
	settledAt   model.Mono // its last ack or nack
	newestLease model.Mono // the start of the latest lease that it has settled
	observedAt  model.Mono
}

// Tracker measures one subscription. The zero value is ready for use.
type Tracker struct {
	observedAt model.Mono // 0: never
	sampledAt  model.Mono // of the newest sample
	sampled    int        // how many are valid
	partitions []partition
	holders    map[uint64]*holder

	lastSuccess               model.Mono // 0: none
	streak                    breaker.Streak
	firstFailure, lastFailure model.Mono // since the last success; 0: none
	failure                   Failure    // the last one
}

// Due reports whether Observe must precede the next request.
func (t *Tracker) Due(now model.Mono) bool {
	return t.observedAt == 0 || now >= t.observedAt.Add(observeInterval)
}

// Observe takes the state of all partitions.
func (t *Tracker) Observe(now model.Mono, partitions int, observe func(model.Partition) Observation) {
	changedBy := now
	if t.observedAt != 0 {
		changedBy = min(now, t.observedAt.Add(observeInterval))
	}
	t.observedAt = now
	for i := range partitions {
		o := observe(model.Partition(i))
		if i == len(t.partitions) {
			t.partitions = append(t.partitions, partition{changedAt: now})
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

func (t *Tracker) update(p *partition, o Observation, changedBy model.Mono) {
	if o != p.Observation {
		p.changedAt = max(p.changedAt, changedBy)
	}
	if o.First != p.First {
		p.firstSince = max(changedBy, o.First.Since)
		p.overtakenAt = 0
	}
	p.Observation = o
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
	if p.overtakenAt == 0 && h.newestLease > o.First.Since {
		p.overtakenAt = h.settledAt
	}
}

// sample adds the samples that are due. After a quiet time there are several, all with the current values.
func (t *Tracker) sample(now model.Mono) {
	due := 1
	if t.sampled == 0 {
		t.sampledAt = now
	} else {
		due = int(now.Sub(t.sampledAt) / sampleInterval)
		t.sampledAt = t.sampledAt.Add(time.Duration(due) * sampleInterval)
	}
	for range min(due, samples) {
		for i := range t.partitions {
			p := &t.partitions[i]
			copy(p.history[:], p.history[1:])
			p.history[samples-1] = p.Completed
		}
		t.sampled = min(t.sampled+1, samples)
	}
}

// Reset forgets the measurements after a seek, which makes the earlier positions meaningless.
func (t *Tracker) Reset() { *t = Tracker{} }

// Resumed follows a time in which the broker has held messages back, which says nothing about the consumers.
func (t *Tracker) Resumed(now model.Mono) {
	t.sampled = 0
	for i := range t.partitions {
		t.partitions[i].changedAt = now
	}
}

// Settled notes that a session has acked or nacked a message.
func (t *Tracker) Settled(now model.Mono, lease Lease) {
	if h := t.holders[lease.Holder]; h != nil {
		h.settledAt = now
		h.newestLease = max(h.newestLease, lease.Since)
	}
}

// Returned notes a delivery that ended without an ack. Observe misses one that begins and ends between its calls.
func (t *Tracker) Returned(now model.Mono, p model.Partition) {
	if int(p) < len(t.partitions) {
		t.partitions[p].changedAt = now
	}
}

// Succeeded notes an ack of messages below an offset.
func (t *Tracker) Succeeded(now model.Mono, p model.Partition, end model.Offset) {
	t.lastSuccess = now
	t.streak = t.streak[:0]
	t.firstFailure = 0
	if int(p) < len(t.partitions) {
		t.partitions[p].succeededTo = max(t.partitions[p].succeededTo, end)
	}
}

// Failure is a delivery that ended without an ack.
type Failure struct {
	call.PartitionOffset
	Member      model.MemberID
	Error       string
	FailingFor  time.Duration // since the message's first failure
	Unavailable bool          // see call.FailureRun
}

// Failed notes a failure. A message that fails although others have succeeded is no sign of an outage.
func (t *Tracker) Failed(now model.Mono, f Failure) {
	laterSucceeded := int(f.Partition) < len(t.partitions) && f.Offset < t.partitions[f.Partition].succeededTo
	succeededMeanwhile := t.lastSuccess != 0 && f.FailingFor >= now.Sub(t.lastSuccess)+poisonAfter
	if (laterSucceeded || succeededMeanwhile) && !f.Unavailable {
		return
	}
	if t.firstFailure == 0 {
		t.firstFailure = now
	}
	t.lastFailure = now
	t.failure = f
	t.streak.Add(f.PartitionOffset)
}

// Failing describes the failures since the last success.
func (t *Tracker) Failing(now model.Mono) call.FailureRun {
	if t.firstFailure == 0 {
		return call.FailureRun{}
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
func (t *Tracker) Window(now model.Mono) time.Duration {
	if t.sampled < samples {
		return 0
	}
	return now.Sub(t.sampledAt) + (samples-1)*sampleInterval
}

// First returns a partition's first lease, as last observed.
func (t *Tracker) First(p model.Partition) Lease {
	if int(p) >= len(t.partitions) {
		return Lease{}
	}
	return t.partitions[p].First
}

// Describe returns a partition's measurements, without the name of the running message's member.
func (t *Tracker) Describe(now model.Mono, n model.Partition) call.PartitionHealth {
	p := &t.partitions[n]
	out := call.PartitionHealth{IdleFor: now.Sub(p.changedAt)}
	if t.sampled == samples {
		out.Completed = p.Completed - min(p.Completed, p.history[0])
	}
	if p.First.Holder == 0 {
		return out
	}
	// A consumer starts its messages roughly in the order of their delivery. Until it completes a later
	// one, this message may be waiting for a free handler.
	started := p.overtakenAt
	if started == 0 {
		started = t.holders[p.First.Holder].settledAt
	}
	out.Running = call.RunningMessage{Present: true, Offset: p.First.Offset, For: now.Sub(max(started, p.firstSince))}
	return out
}
