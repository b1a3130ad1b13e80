package subscription

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file measures the outcomes by which a diagnosis judges a subscription and its members; see call.Outcomes.

// memberWork is the leader's memory of what a member has done.
type memberWork struct {
	outcomes    healthOutcomes
	succeededAt model.Mono // 0: never
	settledAt   model.Mono // its last ack or nack, or the delivery before which it held nothing
	lastError   string

	handlers   call.Handlers
	reportedAt model.Mono
}

// holderOf returns the session of a lease, or nil. The acks and nacks of Pub/Sub clients do not name their member.
func (s scope) holderOf(lease healthLease) *session { return s.ls.sessions[s.st.NameOf(lease.Holder)] }

// countSuccesses takes the messages that an ack is about to complete. holder may be nil.
func (s scope) countSuccesses(now model.Mono, holder *session, item state.AckItem) {
	part := s.st.Partition(item.Partition)
	counts := call.OutcomeCounts{Succeeded: uint64(item.Next - min(item.Next, part.Cursor()))}
	for _, x := range item.Ahead {
		counts.Succeeded += uint64(x.To - x.From)
	}
	s.ls.outcomes.Add(s.ls.health.OutcomeTime(now), counts)
	if holder == nil {
		return
	}
	holder.work.outcomes.Add(s.ls.health.OutcomeTime(now), counts)
	holder.work.succeededAt = now
	holder.work.settledAt = now
}

// countFailure takes a delivery that has just ended without an ack.
func (s scope) countFailure(now model.Mono, f *state.Failure, report *failureReport, t *terms) {
	var counts call.OutcomeCounts
	if !f.Deferred() && f.Failures() <= repeatedAttempts {
		counts.Failed = 1
	}
	if f.Exhausted(t.attempts) {
		counts.GivenUp = 1
	}
	s.ls.outcomes.Add(s.ls.health.OutcomeTime(now), counts)
	if holder := s.ls.sessions[report.member]; holder != nil && !f.Deferred() {
		holder.work.outcomes.Add(s.ls.health.OutcomeTime(now), counts)
		holder.work.lastError = report.text
	}
}

// hungAfter returns the time from which a running handler counts as hung.
func (s scope) hungAfter() time.Duration {
	return cmp.Or(s.ls.settings.StuckAfter, model.DefaultStuckAfter)
}

// failsAlone reports whether other messages have succeeded on the consumer of a message that has just failed again.
// Successes from the first half of its failing time do not count, because the consumer may have broken since.
func (s scope) failsAlone(now model.Mono, member model.MemberID, failingFor time.Duration) bool {
	succeededAt := s.ls.health.LastSuccess()
	if holder := s.ls.sessions[member]; holder != nil {
		succeededAt = holder.work.succeededAt
	}
	othersSucceed := succeededAt != 0 && now.Sub(succeededAt) <= min(failingFor/2, failingFor-poisonAfter)
	// After an outage, the message with the longest backoff would otherwise be blamed once the others have succeeded.
	return othersSucceed && !hasSeveralRepeatedFailures(s.st)
}

// describeOutcomes adds the outcomes of deliveries to a description.
func (s scope) describeOutcomes(h group.Host, d *call.Description, t *terms) {
	now := h.Now()
	outcomeTime := s.ls.health.OutcomeTime(now)
	d.Outcomes = s.ls.outcomes.Describe(outcomeTime)
	for i := range d.Members {
		member := &d.Members[i]
		session := s.ls.sessions[member.ID]
		if session == nil {
			continue
		}
		work := &session.work
		member.Health = call.MemberHealth{Outcomes: work.outcomes.Describe(outcomeTime), Error: work.lastError}
		member.Health.IsBreakerOpen = t.breaker && t.statesVerdicts && s.ls.breaker.isFailingAlone(now, &session.record)
		if member.Leased > 0 {
			member.Health.UnfinishedFor = now.Sub(max(work.settledAt, s.ls.health.ResumedAt()))
		}
		if now.Sub(work.reportedAt) <= t.session {
			member.Health.Handlers = s.currentHandlers(work.handlers)
		}
	}
	// Several such messages may have something in common, such as a database shard that is down.
	mayHaveCommonCause := hasSeveralRepeatedFailures(s.st)
	keepsOrder := !s.st.Shared() || t.keyed
	for i := range d.Cursors {
		progress := s.describeProgress(h, model.Partition(i), &d.Cursors[i].Health.Failed)
		progress.FailsAlone = progress.FailsAlone && !mayHaveCommonCause
		progress.JobTime = s.ls.health.JobTime(now, model.Partition(i), keepsOrder)
		d.Cursors[i].Progress = progress
	}
}

func hasSeveralRepeatedFailures(s *state.Subscription) bool {
	count := 0
	for p := range s.Partitions() {
		for i := 0; i < len(s.Partitions()[p].Failed()) && count < 2; i++ {
			if f := &s.Partitions()[p].Failed()[i]; !f.Deferred() && f.Attempts() >= repeatedAttempts {
				count++
			}
		}
	}
	return count > 1
}

// currentHandlers leaves out a call whose message was acknowledged after the report.
func (s scope) currentHandlers(reported call.Handlers) call.Handlers {
	at := reported.First
	if s.st.InRange(at.Partition) != nil || s.st.Partition(at.Partition).IsAcked(at.Offset) {
		return call.Handlers{Reported: reported.Reported}
	}
	return reported
}

func (s scope) describeProgress(h group.Host, p model.Partition, failed *call.FailedMessage) call.PartitionProgress {
	now, part := h.Now(), s.noted(p)
	var out call.PartitionProgress
	stoppedFor, hasAdvanced := s.ls.health.StoppedFor(now, p)
	out.StoppedFor = stoppedFor
	out.Trend = s.ls.health.Trend(now, p)
	if report := part.notes.find(failed.Offset).report; failed.Present && report != nil {
		out.FailsAlone = report.failsAlone
	}
	f, note := part.Failure(part.Cursor()), part.notes.find(part.Cursor())
	if f == nil {
		return out
	}
	if note.firstAt != 0 {
		out.RetriedFor = time.Duration(s.m.age(h) - max(note.firstAt, s.notes.resumedAt))
	}
	// Every replica knows of failures, so a failover does not restart this measurement.
	if !hasAdvanced && part.AckedAhead() == 0 {
		out.StoppedFor = max(out.StoppedFor, out.RetriedFor)
	}
	if f.Failures() == 1 && note.until != 0 {
		sinceDelay := max(0, now.Sub(note.until))
		out.StoppedFor = min(out.StoppedFor, sinceDelay+s.overrunOf(note.report))
		out.RetriedFor = min(out.RetriedFor, sinceDelay)
	}
	return out
}

// overrunOf returns how long a failed delivery had counted as hung. A first failure excuses only the time before that.
func (s scope) overrunOf(report *failureReport) time.Duration {
	if report == nil {
		return 0
	}
	return max(0, report.heldFor-s.hungAfter())
}
