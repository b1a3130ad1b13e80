package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file decides whether the breaker is open or a large share of the work fails, and explains that.

func percent(part, rest uint64) uint64 { return 100 * part / max(1, part+rest) }

func mostlyFails(c call.OutcomeCounts) bool {
	return percent(c.Failed, c.Succeeded) >= call.MaxFailedPercent
}

func givesUpMany(c call.OutcomeCounts) bool {
	return percent(c.GivenUp, c.Succeeded) >= call.MaxGivenUpPercent
}

// lately returns the outcomes of the two windows that isBad compares.
func lately(o *call.Outcomes) call.OutcomeCounts {
	return call.OutcomeCounts{Succeeded: o.Earlier.Succeeded + o.Latest.Succeeded,
		Failed: o.Earlier.Failed + o.Latest.Failed, GivenUp: o.Earlier.GivenUp + o.Latest.GivenUp}
}

// isBad reports whether a share was too high a minute ago, and still is. A slow queue needs longer to show that this is
// more than chance.
func isBad(o *call.Outcomes) bool {
	fails := lately(o).Failed >= call.MinMessages || (o.All.Failed >= call.MinMessages && mostlyFails(o.All))
	givesUp := lately(o).GivenUp >= call.MinMessages || (o.All.GivenUp >= call.MinMessages && givesUpMany(o.All))
	return (fails && mostlyFails(o.Earlier) && mostlyFails(o.Latest)) ||
		(givesUp && givesUpMany(o.Earlier) && givesUpMany(o.Latest))
}

func (s *subject) failing() *Diagnosis {
	if s.isAbandoned() && s.backlog > 0 {
		return nil
	}
	if s.nothingSucceeds() {
		return s.outage()
	}
	var broken []*Diagnosis
	isAnyHealthy := false
	for i := range s.Description.Members {
		m := &s.Description.Members[i]
		if d := s.memberFailing(m); d != nil {
			broken = append(broken, d)
		} else if latest := m.Health.Outcomes.Latest; latest.Succeeded > 0 && !mostlyFails(latest) {
			isAnyHealthy = true
		}
	}
	// A member whose peers have as many failures explains nothing.
	if len(broken) > 0 && (isAnyHealthy || !isBad(&s.Description.Outcomes)) {
		return broken[0]
	}
	if !isBad(&s.Description.Outcomes) {
		return nil
	}
	d := &Diagnosis{Cause: Failing, LastError: s.lastError()}
	d.Summary = withError("Some messages succeed, but "+s.describeOutcomes(&s.Description.Outcomes), d.LastError)
	d.Advice = "Find out what the failing messages have in common, and check what the consumers depend on." +
		s.attemptsAdvice()
	return d
}

// memberFailing judges a member by its failures alone, because a few bad keys can give it many dead letters.
func (s *subject) memberFailing(m *call.MemberState) *Diagnosis {
	d := &Diagnosis{Cause: Failing, Member: m.ID, LastError: m.Health.Error}
	switch outcomes := &m.Health.Outcomes; {
	case m.Health.IsBreakerOpen: // it gets too few messages for a share
		d.Summary = fmt.Sprintf("No message succeeds on member %s, so its circuit breaker is open", m.ID)
	case isBad(outcomes) && mostlyFails(outcomes.Latest):
		d.Summary = fmt.Sprintf("On member %s, %s", m.ID, s.describeOutcomes(outcomes))
	default:
		return nil
	}
	d.Summary = withError(d.Summary, d.LastError)
	d.Advice = "Compare that consumer with the others, and stop it if it is broken."
	if s.keepsOrder() {
		d.Advice += " If the failures then move to another member, its messages are at fault."
	}
	return d
}

func (s *subject) describeOutcomes(o *call.Outcomes) string {
	c := lately(o)
	share := fmt.Sprintf("at least %d%% of the", percent(c.Failed, c.Succeeded))
	if c.Succeeded == 0 {
		share = "all"
	}
	text := share + " recent deliveries have failed"
	if c.GivenUp == 0 {
		return text
	}
	fate := "dead-lettered"
	if s.settings.DropsRejected() {
		fate = "dropped"
	}
	return fmt.Sprintf("%s, and %d of %s were %s", text, c.GivenUp, formatMessages(c.GivenUp+c.Succeeded), fate)
}

// lastError returns that of the member with the most failures.
func (s *subject) lastError() (text string) {
	var most uint64
	for i := range s.Description.Members {
		if health := &s.Description.Members[i].Health; health.Outcomes.Latest.Failed > most {
			most, text = health.Outcomes.Latest.Failed, health.Error
		}
	}
	return text
}

func withError(summary, lastError string) string {
	if lastError != "" {
		summary += ", last error: " + oneLine(lastError)
	}
	return sentence(summary)
}

// nothingSucceeds reports a share of 100%. It needs less time, and no new messages, which order can hold back.
func (s *subject) nothingSucceeds() bool {
	run := &s.health.Failing
	isRecent := run.Messages > 0 && run.LastAgo < call.AlarmAfter
	if _, hung := s.worst(s.stuckAfter, s.heldFor); hung > 0 && !isRecent {
		return false // the handlers no longer fail, because they do not end
	}
	givesUpAll := run.Messages >= call.MinMessages && s.Description.Outcomes.All.GivenUp >= call.MinMessages
	if s.hasOpenBreaker() || givesUpAll {
		return true
	}
	// A single burst of failures can be followed by long jobs that succeed.
	isLasting := run.For >= s.noticeAfter() && run.For-run.LastAgo >= s.noticeAfter()/2
	if run.Unavailable {
		return isLasting && s.backlog > 0
	}
	return isLasting && run.Messages >= call.Repeated && (run.LastAgo < call.LongWindow || s.firstFailed() != nil)
}

// hasOpenBreaker reports whether the circuit breaker is open. Without any message, nothing could close it, so that
// counts only for a while.
func (s *subject) hasOpenBreaker() bool {
	breaker := &s.health.Breaker
	return breaker.State == call.BreakerOpen && (s.backlog > 0 || breaker.OpenFor < call.LongWindow)
}

func (s *subject) outage() *Diagnosis {
	run, breaker := s.health.Failing, s.health.Breaker
	d := &Diagnosis{Cause: Failing, Duration: max(run.For, breaker.OpenFor), Member: run.Member,
		LastError: cmp.Or(run.Error, s.lastError())}
	d.Summary = "Messages have been failing for " + formatDuration(d.Duration) + " and none succeeds"
	d.Advice = "Fix the consumer or what it depends on."
	if s.isPush() {
		d.Advice = "Fix the push endpoint."
	}
	switch {
	case s.hasOpenBreaker():
		s.describeOpenBreaker(d)
	case s.backlog == 0 && s.Description.Outcomes.All.GivenUp > 0:
		d.Summary = fmt.Sprintf("Messages were given up one after another, the last one %s ago, and none has succeeded since",
			formatDuration(run.LastAgo))
	case run.Unavailable || breaker.State != call.BreakerOff:
		d.Advice += " Delivery resumes by itself."
	default:
		d.Advice += s.attemptsAdvice()
	}
	d.Summary = withError(d.Summary, d.LastError)
	return d
}

func (s *subject) attemptsAdvice() string {
	if s.settings.MaxAttempts == 0 {
		return ""
	}
	fate := "are using up their attempts"
	if s.settings.Discards() {
		fate = "are dropped after their last attempt"
	}
	advice := fmt.Sprintf(" Messages %s; stop that with `tapedeck subscription pause %s`.", fate, s.ref)
	if !s.settings.HasBreaker() {
		advice += fmt.Sprintf(" `tapedeck subscription update %s --circuit-breaker` protects them in an outage.", s.ref)
	}
	return advice
}

// describeOpenBreaker names both causes, because nothing tells them apart.
func (s *subject) describeOpenBreaker(d *Diagnosis) {
	d.Summary += ", so the circuit breaker is open and makes no more dead letters"
	consumer := "the consumer or what it depends on"
	if s.isPush() {
		consumer = "the push endpoint"
	}
	d.Advice = fmt.Sprintf("Either %s is down, or all waiting messages are bad. If it is down, fix it: delivery resumes "+
		"with the first success, and `tapedeck subscription pause %s --for 10m` stops the retries meanwhile. If the "+
		"messages are bad, let them become dead letters with `tapedeck subscription update %s --circuit-breaker=false`, "+
		"and turn it on again afterwards.", consumer, s.ref, s.ref)
	if p := s.firstFailed(); p != nil {
		d.Message = &call.PartitionOffset{Partition: p.Partition, Offset: p.Health.Failed.Offset}
		d.Attempts = p.Health.Failed.Attempts
	}
}

// firstFailed returns the first partition that has a failed message, or nil.
func (s *subject) firstFailed() *call.SubscriptionPartition {
	for _, p := range s.withBacklog {
		if p.Health.Failed.Present {
			return p
		}
	}
	return nil
}

// failingLately remarks on failures that have not lasted long enough.
func (s *subject) failingLately() *Diagnosis {
	run, latest := &s.health.Failing, s.Description.Outcomes.Latest
	switch {
	case s.isWaitingToPush():
		return &Diagnosis{Cause: Retrying, Duration: run.LastAgo,
			Summary: "A push request failed " + formatDuration(run.LastAgo) + " ago, and the next one waits for the backoff."}
	case run.Messages > 0 && s.backlog > 0 && s.health.Breaker.State != call.BreakerOpen:
		return &Diagnosis{Cause: Retrying, Duration: run.For,
			Summary: "Deliveries have been failing for " + formatDuration(run.For) + "."}
	case givesUpMany(latest) || (latest.Failed >= call.MinMessages && mostlyFails(latest)):
		return &Diagnosis{Cause: Failing, Summary: sentence("So far, " + s.describeOutcomes(&s.Description.Outcomes))}
	}
	return nil
}

// isBackingOff reports whether a push worker may be waiting after a failure. It makes no pulls then.
func (s *subject) isBackingOff() bool {
	return s.isPush() && s.health.Failing.LastAgo > 0 && s.health.Failing.LastAgo < 2*call.AlarmAfter
}

// isWaitingToPush reports whether a push worker has sent nothing since a failure, as after a Retry-After.
func (s *subject) isWaitingToPush() bool {
	waited := s.health.Failing.LastAgo
	wasActiveSince := func(p call.SubscriptionPartition) bool { return p.Health.IdleFor < waited-s.noticeAfter()/2 }
	return s.isBackingOff() && s.backlog > 0 && waited >= s.noticeAfter() &&
		!slices.ContainsFunc(s.Partitions, wasActiveSince)
}
