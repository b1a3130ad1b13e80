package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file finds messages that are not being delivered.

func (s *subject) paused() Diagnosis {
	pause := s.health.Pause
	d := Diagnosis{Cause: Paused, Duration: pause.For, Alarm: pause.Remaining == 0 && pause.For >= LongPause}
	d.Summary = "Delivery was paused " + FormatDuration(pause.For) + " ago"
	if pause.By != "" {
		d.Summary += " by " + oneLine(pause.By)
	}
	if pause.Remaining > 0 {
		d.Summary += " and resumes in " + FormatDuration(pause.Remaining)
	}
	d.Summary += ", with " + FormatMessages(s.backlog) + " unacknowledged."
	d.Advice = fmt.Sprintf("Resume it with `tapedeck subscription resume %s`.", s.ref)
	return d
}

func (s *subject) blocked() *Diagnosis {
	for i := range s.Partitions {
		p := &s.Partitions[i]
		d := &Diagnosis{Cause: Blocked, Alarm: true}
		switch {
		case p.Err != nil:
			d.Summary = sentence(fmt.Sprintf("Partition %d is unavailable: %s", p.Partition, p.Err.Message))
			d.Advice = "Check the nodes with `tapedeck cluster status`."
		case p.Obstacle.Kind == call.ObstacleFault:
			why := strings.TrimPrefix(p.Waits, "blocked: ")
			d.Summary = sentence(fmt.Sprintf("Partition %d is blocked: %s", p.Partition, why))
			d.Advice = "The consumers are not at fault, and delivery resumes when that is repaired."
			d.Message = &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor}
		default:
			continue
		}
		return d
	}
	return nil
}

func (s *subject) noConsumer() *Diagnosis {
	if !s.isUnattended() {
		return s.notPulling()
	}
	if s.backlog == 0 {
		return nil
	}
	d := &Diagnosis{Cause: NoConsumer, Advice: "Start a consumer, or delete the subscription if nothing needs it."}
	d.Summary = "No consumer is connected, with " + FormatMessages(s.backlog) + " waiting"
	if s.isPush() {
		d.Summary = "Nothing is being pushed, with " + FormatMessages(s.backlog) + " waiting"
		d.Advice = fmt.Sprintf("See the push status in `tapedeck subscription get %s`.", s.ref)
	}
	if oldest, _ := s.worst(0, s.age); oldest != nil {
		d.Summary += " for up to " + FormatDuration(s.age(oldest))
		d.Duration = min(s.age(oldest), s.health.UnattendedFor)
		d.Alarm = d.Duration >= s.alarmAfter
	}
	d.Summary += "."
	return d
}

// notPulling finds a partition whose consumers are connected and hold no messages, but ask for none.
func (s *subject) notPulling() *Diagnosis {
	if s.health.Breaker.State == call.BreakerOpen || (s.isShared() && s.leased > 0) {
		return nil
	}
	isBusy := map[string]bool{}
	for i := range s.Description.Members {
		isBusy[string(s.Description.Members[i].ID)] = s.Description.Members[i].Leased > 0
	}
	waited := func(p *call.SubscriptionPartition) time.Duration {
		if p.Obstacle.Kind != call.NoObstacle || p.Health.Running.Present || isBusy[string(p.Owner)] {
			return 0
		}
		return min(s.age(p), p.Health.IdleFor)
	}
	// A pull can take seconds, for example after an election, so a short stuck_after does not apply here.
	p, count := s.worst(AlarmAfter, waited)
	if count == 0 {
		return nil
	}
	who := "no member pulls"
	if p.Owner != "" {
		who = fmt.Sprintf("its owner %s does not pull", p.Owner)
	}
	return &Diagnosis{Cause: NoConsumer, Alarm: true, Member: p.Owner, Duration: waited(p),
		Message: &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor},
		Summary: fmt.Sprintf("Partition %d%s has had no delivery for %s: %s, or its pulls fail.", p.Partition, others(count),
			FormatDuration(waited(p)), who),
		Advice: "Read the consumer's log, and restart it."}
}

func (s *subject) delayed() *Diagnosis {
	p, count := s.worst(0, func(p *call.SubscriptionPartition) time.Duration {
		if !p.Health.Deferred {
			return 0
		}
		return p.Obstacle.Delay
	})
	if p == nil {
		return nil
	}
	return &Diagnosis{Cause: Delayed, Message: &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor},
		Summary: fmt.Sprintf("Offset %d of partition %d%s is delivered again in %s, as its consumer has asked.", p.Cursor,
			p.Partition, others(count), FormatDuration(p.Obstacle.Delay))}
}

// limited finds a limit that holds messages back. That is an alarm only if the subscription falls behind.
func (s *subject) limited() *Diagnosis {
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if p.Obstacle.Kind != call.ObstacleLimit || backlogOf(p) <= p.Leased {
			continue
		}
		_, explanation, _ := strings.Cut(p.Waits, ": ")
		cause, remedy, _ := strings.Cut(explanation, "; ")
		d := &Diagnosis{Cause: Limit, Advice: sentence(capitalize(remedy)),
			Summary: fmt.Sprintf("The limit %s holds back partition %d: %s.", p.Obstacle.Limit, p.Partition, cause)}
		if behind := s.behind(); behind != nil {
			d.Alarm, d.Rates, d.Duration = behind.Alarm, behind.Rates, behind.Duration
		}
		return d
	}
	return nil
}

func (s *subject) unknown() *Diagnosis {
	if s.backlog == 0 {
		return nil
	}
	return &Diagnosis{Cause: Unknown,
		Summary: "The lag is " + FormatMessages(s.backlog) + "; a full diagnosis needs cluster version 6.",
		Advice:  "Upgrade all nodes, and run `tapedeck cluster upgrade`."}
}

func (s *subject) ok() Diagnosis {
	d := Diagnosis{Cause: OK, Summary: "The consumers are keeping up."}
	switch {
	case s.health.Breaker.State == call.BreakerOpen:
		d.Summary = "No failed message is left, and the next success closes the circuit breaker."
	case s.backlog == 0 && s.isUnattended() && !s.isPush():
		d.Summary = "No message is waiting, and no consumer is connected."
	case s.backlog == 0:
		d.Summary = "No message is waiting."
	case s.health.Breaker.State == call.BreakerRecovering:
		d.Summary = "A probe has succeeded, and the circuit breaker is raising the delivery rate."
	case s.health.Failing.Messages > 0:
		d.Cause = Retrying
		d.Summary = "Deliveries have been failing for " + FormatDuration(s.health.Failing.For) + "."
		d.Duration = s.health.Failing.For
	}
	return d
}
