package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file judges whether the oldest waiting work gets older without progress.

// aloneFrom is the attempt from which our clients put a message in no batch, where another one could be at fault.
const aloneFrom = 5

// stopped measures one message that keeps failing, one handler that does not end, and a whole partition.
func (s *subject) stopped() *Diagnosis {
	if p, count := s.worst(s.alarmAfter, s.failingFor); count > 0 {
		return s.stuck(p, count)
	}
	if p, count := s.worst(s.stuckAfter, s.heldFor); count > 0 {
		return s.hung(p, count)
	}
	p, count := s.worst(0, s.excessiveStandstill)
	if p == nil {
		return nil
	}
	return s.explainStandstill(p, count)
}

// stoppedIn is like stopped, for one partition.
func (s *subject) stoppedIn(p *call.SubscriptionPartition) *Diagnosis {
	switch {
	case backlogOf(p) == 0:
		return nil
	case s.failingFor(p) >= s.alarmAfter:
		return s.stuck(p, 1)
	case s.heldFor(p) >= s.stuckAfter:
		return s.hung(p, 1)
	case s.excessiveStandstill(p) > 0:
		return s.explainStandstill(p, 1)
	}
	return nil
}

// OfPartitions returns an alarm for each partition in which work has stopped. The subscription then has an alarm too.
func OfPartitions(r *call.GetSubscriptionResult) map[model.Partition]*Diagnosis {
	s := newSubject(r)
	if s.health.Pause.Paused || !s.health.Known() {
		return nil
	}
	found := map[model.Partition]*Diagnosis{}
	for i := range s.Partitions {
		if d := s.stoppedIn(&s.Partitions[i]); d != nil {
			d.Alarm = true
			found[s.Partitions[i].Partition] = d
		}
	}
	return found
}

// excessiveStandstill returns 0 while a standstill is allowed.
func (s *subject) excessiveStandstill(p *call.SubscriptionPartition) time.Duration {
	lasted, allowed := s.standstill(p)
	// The declared wait excuses a consumer that is absent or slow, but not one that gives its messages back.
	givesBack := !s.isAbandoned() && (p.Health.Deferred || p.Health.Failed.For > 0)
	if !givesBack {
		allowed = max(allowed, s.settings.MaxBacklogWait)
	}
	if lasted < allowed {
		return 0
	}
	return lasted
}

// failingFor returns how long one message has been failing again and again, unless its handler now hangs or is gone.
func (s *subject) failingFor(p *call.SubscriptionPartition) time.Duration {
	failed := &p.Health.Failed
	hangsNow := s.heldFor(p) >= s.stuckAfter && s.oldestCall(p).First.Offset == failed.Offset
	if failed.Attempts < call.Repeated || hangsNow || s.isAbandoned() || s.retriesAsPlanned(p) {
		return 0
	}
	return failed.For
}

// retriesAsPlanned reports whether a partition's failing message needs nobody's help: it holds up no other one, others
// succeed, and it will become a dead letter. Its backoff may take hours, and dead letters have their own alert.
func (s *subject) retriesAsPlanned(p *call.SubscriptionPartition) bool {
	failed := &p.Health.Failed
	isUnordered := s.isShared() && !s.settings.KeyOrdered
	hasAttemptsLeft := s.settings.DeadLetterTopic != "" && failed.Attempts < s.settings.MaxAttempts
	if !isUnordered || !hasAttemptsLeft || failed.Cause != "nacked" {
		return false
	}
	// A failover restarts the time without progress too, so that alone shows no success.
	othersSucceed := s.Description.Outcomes.All.Succeeded > 0 && s.nothingAdvancedFor < min(failed.For/2, s.stuckAfter)
	return p.Progress.FailsAlone || othersSucceed
}

// heldFor returns how long a partition's oldest call has been running.
func (s *subject) heldFor(p *call.SubscriptionPartition) time.Duration { return s.oldestCall(p).For }

// standstill returns how long a partition has not advanced, and how long that may last.
func (s *subject) standstill(p *call.SubscriptionPartition) (lasted, allowed time.Duration) {
	if s.isAbandoned() {
		return min(s.age(p), s.health.UnattendedFor), s.alarmAfter
	}
	// A pull can take seconds, for example after an election, so a short stuck_after does not apply here.
	if unpulledFor := s.unpulledFor(p); unpulledFor >= alarmAfter {
		return unpulledFor, alarmAfter
	}
	longest := max(maxExcuse, 2*s.stuckAfter)
	if s.retriesAsPlanned(p) {
		if backlogOf(p) == 1 {
			return 0, longest
		}
		return s.stoppedFor(p), longest
	}
	if p.Progress.RetriedFor >= longest {
		return p.Progress.RetriedFor, longest // other messages succeed
	}
	lasted = s.stoppedFor(p)
	switch {
	case p.Health.Deferred || p.Health.Failed.For > 0:
		return lasted, s.stuckAfter
	case s.nothingAdvancedFor < s.stuckAfter: // it waits for its turn
		return lasted, longest
	case s.leased > 0: // a deploy may have made a long job begin again
		return min(lasted, s.nothingAdvancedFor), 2 * s.stuckAfter
	}
	return lasted, s.stuckAfter
}

// sinceProgress falls back on the time without any change where the coordinator reports no progress.
func sinceProgress(p *call.SubscriptionPartition) time.Duration {
	return max(p.Progress.StoppedFor, p.Health.IdleFor)
}

// stoppedFor returns how long a partition's messages have waited while none has succeeded.
func (s *subject) stoppedFor(p *call.SubscriptionPartition) time.Duration {
	return min(s.age(p), sinceProgress(p))
}

// explainStandstill gives the first cause that applies to a partition that does not advance.
func (s *subject) explainStandstill(p *call.SubscriptionPartition, count int) *Diagnosis {
	if d := cmp.Or(s.noConsumer(), s.notPulling(p, count)); d != nil {
		return d
	}
	lasted, _ := s.standstill(p)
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

// retrying remarks on a message that has not been failing for long.
func (s *subject) retrying() *Diagnosis {
	p, count := s.worst(s.noticeAfter, func(p *call.SubscriptionPartition) time.Duration { return p.Health.Failed.For })
	if count == 0 {
		return nil
	}
	d := failedMessage(Retrying, p)
	d.Summary = sentence(fmt.Sprintf("Offset %d of partition %d first failed %s ago%s: %s", d.Message.Offset, p.Partition,
		formatDuration(d.Duration), others(count), describeAttempt(&p.Health.Failed)))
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
