package subscription

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// This file connects the rule in breaker.go to the log. The leader judges each failure when it proposes the entry, and
// learns from the outcome which of them have used an attempt.

// judgedFailure is a failure in an entry that is under way.
type judgedFailure struct {
	evidence
	isUnprovenLetter bool // if it uses an attempt
}

// judgedFailures are those of one entry.
type judgedFailures map[state.Place]judgedFailure

// release follows the entry's application, or its refusal by raft.
func (j judgedFailures) release() {
	for _, f := range j { // order: it only counts
		if f.isUnprovenLetter {
			f.member.proposed--
		}
	}
}

// recordOf returns the record of the member that holds a lease, or that owns its partition.
func (s scope) recordOf(held healthLease, p model.Partition) *memberRecord {
	session := s.ls.sessions[s.st.Partition(p).Owner()]
	if s.st.Shared() {
		session = s.holderOf(held)
	}
	if session == nil {
		return &s.ls.breaker.unattributed
	}
	return &session.record
}

// pullerRecord returns the record to which the leases of a member's pulls are charged.
func (s scope) pullerRecord(mb *state.Member) *memberRecord {
	if lease.PolicyOf(mb.Consumer(), false).HeldByPull {
		return &s.ls.breaker.unattributed
	}
	return &s.ls.sessions[mb.ID()].record
}

// failingIn returns the messages whose deliveries a command is about to end as failures, in ascending order.
func (s scope) failingIn(c state.FailingCommand) (places []state.Place) {
	var lapses []state.Lapse
	switch c := c.(type) {
	case *state.NackCommand:
		return s.failingIn(c.Nack)
	case *state.LapseCommand:
		lapses = c.Lapses
	case *state.MembersCommand:
		lapses = c.Lapses
		places = s.heldBy(c.Died)
	case *state.ReturnCommand:
		for i := 0; i < len(c.Items) && c.Count; i++ {
			if held, _ := s.st.Returned(&c.Items[i]); held.State.HasLease() {
				places = append(places, state.Place{Partition: c.Items[i].Partition, Offset: c.Items[i].Offset})
			}
		}
	}
	for _, l := range lapses {
		places = append(places, state.Place{Partition: l.Partition, Offset: l.Offset})
	}
	slices.SortFunc(places, state.ComparePlaces)
	return slices.Compact(places)
}

// heldBy returns the messages whose leases end with some sessions.
func (s scope) heldBy(sessions []uint64) (places []state.Place) {
	for p := range s.st.Partitions() {
		for l := range s.st.Partitions()[p].Leases().All() {
			endsWithSession := !l.Policy.OutlivesSession && slices.Contains(sessions, l.Session)
			for o := l.From; o < l.To && endsWithSession; o++ {
				places = append(places, state.Place{Partition: model.Partition(p), Offset: o})
			}
		}
	}
	return places
}

// judgeFailures applies the rule to a command that is about to be proposed.
func (s scope) judgeFailures(now model.Mono, c state.FailingCommand, t *terms) (state.Verdicts, judgedFailures) {
	verdicts, judged := state.Verdicts{Budget: call.BreakerBudget}, judgedFailures{}
	d := s.m.delivery(s.st)
	for _, at := range s.failingIn(c) {
		held, part := d.leaseOf(at), s.noted(at.Partition)
		member := s.recordOf(held, at.Partition)
		f := judgedFailure{evidence: evidence{outcome{leasedMessage{at, held.Since}, now}, member}}
		switch s.ls.breaker.judge(new(part.notes.find(at.Offset).evidence), &f.evidence) {
		case proven:
			verdicts.Proven = append(verdicts.Proven, at)
		case excused:
			verdicts.Excused = append(verdicts.Excused, at)
			member.excusedAt = now
		case unproven:
			f.isUnprovenLetter = part.Attempts(at.Offset)+1 == t.attempts
		}
		if f.isUnprovenLetter {
			member.proposed++
		}
		judged[at] = f
	}
	return verdicts, judged
}

// judgedApplied follows an entry with judged failures.
func (m *Machine) judgedApplied(h group.Host, judged judgedFailures, changes *state.Changes) {
	judged.release()
	st := m.state.Subscription(changes.ID)
	if st == nil {
		return
	}
	s := m.scope(st)
	for _, change := range changes.Failures {
		f, isJudged := judged[change.Place]
		if !isJudged || !change.UsesAttempt {
			continue
		}
		s.ls.breaker.failed(h.Now(), &s.noted(f.Partition).notes.edit(f.Offset).evidence, f.evidence)
		if f.isUnprovenLetter {
			s.ls.breaker.deadLettered(h.Now(), f.member)
		}
	}
	s.followBreaker(h)
}

// noteSuccess takes the last message of an ack. The reset precedes the ack in the log, and every later failure.
func (s scope) noteSuccess(h group.Host, at state.Place, held healthLease) {
	if !s.ls.settings.HasBreaker() {
		return
	}
	b := &s.ls.breaker
	ack := outcome{leasedMessage{at, held.Since}, h.Now()}
	b.succeeded(s.recordOf(held, at.Partition), ack)
	if b.unproven.isEndedBy(ack.leasedMessage) {
		s.resetBreaker(h)
	}
}

// noteSkip closes an open breaker. The next bad message would otherwise stop a quiet subscription again.
func (s scope) noteSkip(h group.Host) {
	b := &s.ls.breaker
	if !b.isOpen() {
		return
	}
	b.newcomers = 0
	b.unattributed.unproven = unprovenCount{}
	for _, session := range s.ls.sessions { // order: they are independent
		session.record.unproven = unprovenCount{}
	}
	s.ls.successes++
	s.resetBreaker(h)
}

// forgetOffsets follows a seek.
func (ls *leadSubscription) forgetOffsets() {
	clear(ls.breaker.unattributed.highestAck)
	for _, s := range ls.sessions { // order: they are independent
		clear(s.record.highestAck)
	}
}

func (s scope) resetBreaker(h group.Host) {
	c := &state.ResetBreakerCommand{ID: s.st.ID()}
	if s.ls.settings.HasBreaker() { // whoever turns it off wants the messages to become dead letters
		c.Attempts = s.ls.settings.MaxAttempts
	}
	if b := &s.ls.breaker; !b.isResetting {
		b.isResetting = s.m.propose(h, c)
	}
}

func (m *Machine) resetApplied(h group.Host, id model.SubscriptionID) {
	if st := m.state.Subscription(id); st != nil {
		m.lead.subscription(id).breaker.isResetting = false
		m.scope(st).followBreaker(h)
	}
	m.advance(h, id)
}

// followBreaker takes a change of the replicated count, and tells the operator.
func (s scope) followBreaker(h group.Host) {
	b := &s.ls.breaker
	wasOpen := b.isOpen()
	b.follow(h.Now(), s.st.Breaker().Unproven)
	if b.isOpen() && !wasOpen {
		h.Note(fmt.Sprintf("subscription %s: the circuit breaker is open, because %d messages have become dead letters "+
			"and none has succeeded", s.st.Ref(), call.BreakerBudget))
	} else if wasOpen && !b.isOpen() {
		s.ls.health.resumed(h.Now())
		h.Info(fmt.Sprintf("subscription %s: the circuit breaker is closed", s.st.Ref()))
	}
}

// breakerV7Due returns the command that keeps the breaker of cluster version 7 in step with the settings, or nil.
// That breaker excuses failures while it is tripping, so this leader never opens it.
func (s scope) breakerV7Due(t *terms) state.Command {
	b, isWanted := s.st.BreakerV7(), t.breaker && !t.statesVerdicts
	switch {
	case isWanted && !b.Enabled:
		return &state.BreakerCommand{ID: s.st.ID(), Action: state.BreakerEnable}
	case !isWanted && b.Enabled:
		return &state.BreakerCommand{ID: s.st.ID(), Action: state.BreakerDisable}
	case b.Open:
		return &state.BreakerCommand{ID: s.st.ID(), Action: state.BreakerClose}
	}
	return nil
}

// isBreakerOpen reports whether the subscription's breaker is open.
func (s scope) isBreakerOpen() bool { return s.ls.breaker.isOpen() || s.st.BreakerV7().Tripping() }

// nextRetry returns when the breaker next allows a member a retry, or model.Never.
func (s scope) nextRetry(now model.Mono) model.Mono {
	at := model.Never
	if now >= s.ls.breaker.pacedUntil {
		return at
	}
	for i := range s.st.Members() {
		if retryAt := s.pullerRecord(&s.st.Members()[i]).retryAt; retryAt > now {
			at = min(at, retryAt)
		}
	}
	return at
}

func (s scope) describeBreaker(h group.Host, t *terms) call.BreakerStatus {
	if !t.breaker {
		return call.BreakerStatus{}
	}
	b := s.st.Breaker()
	status := call.BreakerStatus{State: call.BreakerClosed,
		BudgetLeft: min(call.BreakerBudget-b.Unproven, s.st.BreakerV7().BudgetLeft())}
	if s.isBreakerOpen() {
		status.State = call.BreakerOpen
	}
	if b.OpenedAt != 0 {
		status.OpenFor = time.Duration(s.m.age(h) - b.OpenedAt)
	}
	return status
}
