package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file measures and explains the waits of a subscription.

// aloneFrom is the attempt from which our clients put a message in no batch, where another one could be at fault.
const aloneFrom = 5

// queue describes a partition. A message in its backoff is not waiting, but those that it holds up are.
func (s *subject) queue(p *call.SubscriptionPartition) queue {
	q := queue{waited: s.waited(p), stoppedFor: sinceProgress(p), runningFor: s.heldFor(p),
		awaitsTurn: s.nothingAdvancedFor < s.stuckAfter, isBusy: s.leased > 0}
	if s.isAbandoned() {
		q.absentFor = s.health.UnattendedFor
		return q
	}
	// A pull can take seconds, for example after an election, so a short stuck_after does not apply here.
	if unpulledFor := s.unpulledFor(p); unpulledFor >= call.AlarmAfter {
		q.absentFor = unpulledFor
	}

	failed := &p.Health.Failed
	q.givesBack = s.keepsOrder() && (p.Health.Deferred || failed.For > 0)
	if p.Health.Deferred && s.retries >= call.MinMessages { // so many delays are no plan for single messages
		q.givesBack = true
		q.waited = s.age(p)
	}
	if p.Health.Deferred || s.settings.MaxAttempts == 0 {
		q.retriedFor = p.Progress.RetriedFor
	}
	if q.isBusy && !q.awaitsTurn && !q.givesBack { // the job may be of another partition
		q.stoppedFor = s.nothingAdvancedFor
	}
	hangsNow := q.runningFor >= s.stuckAfter && s.oldestCall(p).First.Offset == failed.Offset
	switch {
	case failed.Attempts < call.Repeated || hangsNow:
	case failed.Cause != "nacked": // a crash or a timeout is no planned retry
		q.failingFor = failed.For
	case s.keepsOrder():
		q.failingFor = min(failed.For, q.waited)
	}
	return q
}

func (s *subject) stopped() *Diagnosis { return s.stoppedIn(s.withBacklog...) }

// stoppedIn explains the most overdue of some partitions.
func (s *subject) stoppedIn(partitions ...*call.SubscriptionPartition) *Diagnosis {
	var f finding[*call.SubscriptionPartition]
	for _, p := range partitions {
		f.add(s.limits, p, s.queue(p))
	}
	switch f.symptom {
	case onTime:
		return nil
	case keepsFailing:
		return s.stuck(f.partition, f.count)
	case hangs:
		return s.hung(f.partition, f.count)
	default:
		return s.explainStandstill(f.partition, f.count, f.lasted)
	}
}

// OfPartitions returns an alarm for each partition in which work has stopped. The subscription then has an alarm too.
func OfPartitions(r *call.GetSubscriptionResult) map[model.Partition]*Diagnosis {
	s := newSubject(r)
	if s.health.Pause.Paused || !s.health.Known() || s.IsRedriveRecord {
		return nil
	}
	found := map[model.Partition]*Diagnosis{}
	for _, p := range s.withBacklog {
		if d := s.stoppedIn(p); d != nil {
			d.Alarm = true
			found[p.Partition] = d
		}
	}
	return found
}

// heldFor returns how long a partition's oldest call has been running.
func (s *subject) heldFor(p *call.SubscriptionPartition) time.Duration { return s.oldestCall(p).For }

// sinceProgress falls back on the time without any change where the coordinator reports no progress.
func sinceProgress(p *call.SubscriptionPartition) time.Duration {
	return max(p.Progress.StoppedFor, p.Health.IdleFor)
}

// explainStandstill gives the first cause that applies to a partition that does not advance.
func (s *subject) explainStandstill(p *call.SubscriptionPartition, count int, lasted time.Duration) *Diagnosis {
	if d := cmp.Or(s.noConsumer(), s.notPulling(p, count)); d != nil {
		return d
	}
	d := &Diagnosis{Duration: lasted, Member: p.Owner}
	d.Summary = fmt.Sprintf("Partition %d%s has not advanced for %s, with %s waiting", p.Partition, others(count),
		formatDuration(lasted), s.formatBacklog(backlogOf(p)))
	limit, holder := s.stoppedByLimit(), s.member(p.Health.Running.Member)
	switch {
	case p.Health.Deferred:
		d.Cause = Delayed
		d.Message = &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor}
		d.Summary += fmt.Sprintf(": its consumer keeps asking for a delay of offset %d.", p.Cursor)
		d.Advice = "Find out what the handler waits for. If such waits are normal, raise --stuck-after."
	case p.Health.Failed.For > 0:
		return s.stuck(p, count)
	case limit != nil:
		d.Cause, d.Advice = Limit, limit.Advice
		d.Summary += ". " + limit.Summary + "."
	case holder != nil && holder.Health.UnfinishedFor >= s.stuckAfter:
		return s.holding(holder, holder.Health.UnfinishedFor)
	default:
		d.Summary += ", and the cause is unknown."
		d.Advice = "Read the consumers' logs, and check the nodes with `tapedeck cluster status`."
	}
	return d
}

func (s *subject) stuck(p *call.SubscriptionPartition, count int) *Diagnosis {
	d, failed := failedMessage(Stuck, p), &p.Health.Failed
	subject := fmt.Sprintf("Partition %d is stuck at offset %d for", p.Partition, d.Message.Offset)
	if s.settings.KeyOrdered {
		subject = fmt.Sprintf("A key of partition %d is stuck at offset %d for", p.Partition, d.Message.Offset)
	} else if s.isShared() {
		subject = fmt.Sprintf("Offset %d of partition %d has been failing for", d.Message.Offset, p.Partition)
	}
	d.Summary = sentence(fmt.Sprintf("%s %s%s: %s", subject, formatDuration(d.Duration), others(count),
		describeAttempt(failed)))
	// A lease also ends for a message that has only waited in a buffer.
	hasFailedItself := failed.Cause == "nacked" && failed.Attempts >= aloneFrom
	d.MessageIsCause = hasFailedItself && p.Progress.FailsAlone && !mostlyFails(s.Description.Outcomes.Latest)
	d.Advice = "It is not known whether the message, the consumer or something that it depends on is at fault. " +
		"Read the consumer's log, and look at the message."
	if d.MessageIsCause {
		d.Advice = "Other messages succeed there. Fix the handler. If the message is at fault, " +
			s.skipHint(*d.Message) + "."
	}
	return d
}

func (s *subject) skipHint(m call.PartitionOffset) string {
	command := fmt.Sprintf("tapedeck subscription skip %s %d/%d", s.ref, m.Partition, m.Offset)
	if s.settings.DeadLetterTopic == "" {
		return "drop this one with `" + command + " --discard`"
	}
	return "dead-letter this one with `" + command + "`"
}

// retrying remarks on failed messages that hold up no others, or have not for long.
func (s *subject) retrying() *Diagnosis {
	p, count := s.worst(s.noticeAfter(), func(p *call.SubscriptionPartition) time.Duration { return p.Health.Failed.For })
	if count == 0 {
		return nil
	}
	d := failedMessage(Retrying, p)
	d.Summary = sentence(fmt.Sprintf("Offset %d of partition %d first failed %s ago%s: %s", d.Message.Offset, p.Partition,
		formatDuration(d.Duration), others(count), describeAttempt(&p.Health.Failed)))
	if s.retries > 1 {
		d.Summary += fmt.Sprintf(" In all, %d messages are being retried.", s.retries)
	}
	return d
}

func failedMessage(cause Cause, p *call.SubscriptionPartition) *Diagnosis {
	f := &p.Health.Failed
	return &Diagnosis{Cause: cause, Message: &call.PartitionOffset{Partition: p.Partition, Offset: f.Offset},
		Member: f.Member, Attempts: f.Attempts, LastError: f.Error, Duration: f.For}
}

func describeAttempt(f *call.FailedMessage) string {
	text := fmt.Sprintf("attempt %d", f.Attempts)
	if f.Attempts == 0 {
		text = "a delivery that used no attempt"
	}
	text += on(f.Member)
	switch {
	case f.Error != "":
		return text + ", last error: " + oneLine(f.Error)
	case f.Cause == "timed-out":
		return text + " passed the ack deadline"
	case f.Cause == "member-lost":
		return text + " ended when its consumer crashed or lost its session"
	}
	return text + " failed"
}
