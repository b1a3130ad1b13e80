package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file finds messages that are not being delivered.

// pausedTooLong leaves a pause with an end to its operator, unless the backlog may not wait that long.
func (s *subject) pausedTooLong() *Diagnosis {
	pause := s.health.Pause
	isForgotten := pause.Remaining == 0 && pause.For >= max(call.MaxExcuse, s.maxWait)
	if !isForgotten && !s.isLate() {
		return nil
	}
	return s.paused()
}

func (s *subject) paused() *Diagnosis {
	pause := s.health.Pause
	d := &Diagnosis{Cause: Paused, Duration: pause.For}
	d.Summary = "Delivery was paused " + formatDuration(pause.For) + " ago"
	if pause.By != "" {
		d.Summary += " by " + oneLine(pause.By)
	}
	if pause.Remaining > 0 {
		d.Summary += " and resumes in " + formatDuration(pause.Remaining)
	}
	d.Summary += ", with " + s.formatBacklog(s.backlog) + " unacknowledged."
	d.Advice = fmt.Sprintf("Resume it with `tapedeck subscription resume %s`.", s.ref)
	return d
}

func (s *subject) blocked() *Diagnosis {
	for i := range s.Partitions {
		p := &s.Partitions[i]
		d := &Diagnosis{Cause: Blocked}
		switch {
		case p.Err != nil:
			d.Summary = sentence(fmt.Sprintf("Partition %d is unavailable: %s", p.Partition, p.Err.Message))
			d.Advice = "Check the nodes with `tapedeck cluster status`."
		case p.Obstacle.Kind == call.ObstacleFault:
			why := strings.TrimPrefix(p.Waits, "blocked: ")
			d.Summary = sentence(fmt.Sprintf("Partition %d is blocked: %s", p.Partition, why))
			d.Advice = "Delivery resumes when that is repaired."
			if p.Unreadable != call.NoReadProblem {
				seek := fmt.Sprintf("run `tapedeck subscription seek %s %d:OFFSET`", s.ref, p.Partition)
				d.Advice = storeAdvice(p.Unreadable, s.Subscription.TopicName, seek)
			}
			d.Message = &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor}
		default:
			continue
		}
		// Failures are what makes a dead-letter topic matter, so its fault must not hide them.
		if failures := cmp.Or(s.failing(), s.retrying()); failures != nil {
			d.Summary += " " + failures.Summary
			d.Advice = strings.TrimSpace(failures.Advice + " " + d.Advice)
			d.LastError = failures.LastError
		}
		return d
	}
	return nil
}

// storeAdvice takes the way to move the consumers to OFFSET.
func storeAdvice(problem call.ReadProblem, topic, seek string) string {
	if problem == call.ObjectLost {
		return fmt.Sprintf("This does not end by itself. Put back the object that `tapedeck topic get %s` names, "+
			"from the bucket's versions or a copy. If there is none, give up its messages once the consumers have "+
			"reached them: %s with the first offset after them.", topic, seek)
	}
	return fmt.Sprintf("The consumers are not at fault. Repair the object store, whose error is in "+
		"`tapedeck topic get %s`.", topic)
}

func (s *subject) pushBlocked() *Diagnosis {
	return &Diagnosis{Cause: Blocked, Summary: sentence("Push is blocked: " + s.pushBlockedBy),
		Advice: "The endpoint is not at fault, and delivery resumes when that is repaired."}
}

func (s *subject) noConsumer() *Diagnosis {
	oldest, _ := s.worst(0, s.waited)
	if !s.isUnattended() || s.isBackingOff() || oldest == nil {
		return nil
	}
	d := &Diagnosis{Cause: NoConsumer, Advice: "Start a consumer, or delete the subscription if nothing needs it. " +
		"If one is running, read its log."}
	d.Summary = "No consumer is connected, with " + s.formatBacklog(s.backlog) + " waiting"
	if s.isPush() {
		d.Summary = "Nothing is being pushed, with " + s.formatBacklog(s.backlog) + " waiting"
		d.Advice = fmt.Sprintf("See the push status in `tapedeck subscription get %s`.", s.ref)
	}
	if hasLostEndpoint := !s.isPush() && s.settings.Push != (model.Push{}); hasLostEndpoint {
		d.Advice = "A Pub/Sub client has removed the push endpoint. Set one again, or start a consumer."
	}
	d.Summary += " for up to " + formatDuration(s.waited(oldest))
	d.Duration = min(s.waited(oldest), s.health.UnattendedFor)
	// A consumer that works past its ack deadline has neither a session nor a lease, but still sends acks.
	if d.Duration < s.alarmAfter() && s.health.UnattendedFor < s.waited(oldest) {
		d.Summary += ", but the subscription was in use " + formatDuration(s.health.UnattendedFor) + " ago"
		d.Advice = "If a consumer is running, check that it pulls or extends its leases within the ack deadline."
	}
	if wait := s.settings.MaxBacklogWait; wait > 0 && !s.isLate() {
		d.Summary += ", of the " + formatDuration(wait) + " that they may wait"
		d.Advice = ""
	}
	d.Summary += "."
	return d
}

// unpulledFor returns how long a partition has had no delivery although its consumers are connected and have no work.
func (s *subject) unpulledFor(p *call.SubscriptionPartition) time.Duration {
	isThrottled := s.health.Breaker.State >= call.BreakerOpen || p.Obstacle.Kind != call.NoObstacle || s.isBackingOff()
	if isThrottled || p.Health.Running.Present || (s.isShared() && s.leased > 0) {
		return 0
	}
	if owner := s.member(p.Owner); owner != nil && s.isBusy(owner) {
		return 0
	}
	return min(s.waited(p), p.Health.IdleFor)
}

// isBusy also covers an ordered member after a failover, which has no leases until it pulls again.
func (s *subject) isBusy(m *call.MemberState) bool {
	isRunning := func(n model.Partition) bool {
		return int(n) < len(s.Partitions) && s.Partitions[n].Health.Running.Present
	}
	return m.Leased > 0 || slices.ContainsFunc(m.Partitions, isRunning)
}

// notPulling cannot tell a consumer that has stopped from one whose node does not reach the partition.
func (s *subject) notPulling(p *call.SubscriptionPartition, count int) *Diagnosis {
	waited := s.unpulledFor(p)
	if waited < call.AlarmAfter {
		return nil
	}
	who := "no member pulls, or the pulls fail"
	if p.Owner != "" {
		who = fmt.Sprintf("its owner %s does not pull, or its pulls fail", p.Owner)
	}
	return &Diagnosis{Cause: NoConsumer, Member: p.Owner, Duration: waited,
		Message: &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor},
		Summary: fmt.Sprintf("Partition %d%s has had no delivery for %s: %s.", p.Partition, others(count),
			formatDuration(waited), who),
		Advice: "Read the consumer's log. If its pulls fail, check with `tapedeck cluster status` on its node " +
			"whether that reaches the others."}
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
			p.Partition, others(count), formatDuration(p.Obstacle.Delay))}
}

// limited finds a limit that holds messages back.
func (s *subject) limited() *Diagnosis {
	behind := s.behind()
	d := s.stoppedByLimit()
	if d == nil && behind != nil {
		d = s.slowedByLimit()
	}
	if d == nil {
		return nil
	}
	if behind != nil {
		d.Rates, d.Duration = behind.Rates, behind.Duration
	}
	if d.Rates != nil {
		d.Summary += "; " + d.Rates.describe("acked")
	}
	d.Summary += "."
	return d
}

func (s *subject) stoppedByLimit() *Diagnosis {
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if p.Obstacle.Kind != call.ObstacleLimit || backlogOf(p) <= p.Leased {
			continue
		}
		d := &Diagnosis{Cause: Limit, Advice: s.adviseOnLimit(p.Obstacle.Limit),
			Summary: fmt.Sprintf("The limit %s holds back partition %d", p.Obstacle.Limit, p.Partition)}
		if p.Obstacle.Limit == "acked_ranges" || p.Obstacle.Limit == "coordinator_state" {
			d.Message = &call.PartitionOffset{Partition: p.Partition, Offset: p.Cursor}
			d.Summary += fmt.Sprintf(" until offset %d is acknowledged", p.Cursor)
		}
		return d
	}
	return nil
}

// slowedByLimit finds an in-flight limit that every ack only opens for a moment. The coordinator reports no
// obstacle then, because deliveries continue.
func (s *subject) slowedByLimit() *Diagnosis {
	members := s.Description.Members
	hasRoom := func(m call.MemberState) bool { return m.Leased < uint64(s.settings.MaxInFlightMember) }
	var name string
	allowed := s.leased
	switch {
	case s.backlog <= s.leased:
		return nil
	// The description can fall between an ack and the delivery that follows it.
	case s.settings.MaxInFlight > 0 && len(members) > 0 && s.leased+1 >= uint64(s.settings.MaxInFlight):
		name = "max_in_flight"
		allowed = uint64(s.settings.MaxInFlight)
	case s.settings.MaxInFlightMember > 0 && len(members) > 0 && !slices.ContainsFunc(members, hasRoom):
		name = "max_in_flight_per_member"
	default:
		return nil
	}
	return &Diagnosis{Cause: Limit, Advice: s.adviseOnLimit(name),
		Summary: fmt.Sprintf("The limit %s allows only %s in flight", name, formatMessages(allowed))}
}

func (s *subject) adviseOnLimit(name string) string {
	switch name {
	case "max_in_flight":
		return "Raise --limit if handlers are idle. Otherwise: " + s.speedAdvice(len(s.Partitions))
	case "max_in_flight_per_member":
		return "Raise --member-limit if handlers are idle. Otherwise: " + s.speedAdvice(len(s.Partitions))
	}
	return limitAdvice[name]
}

var limitAdvice = map[string]string{
	"partition_window":  "Give the consumers smaller buffers, or add partitions. " + beforeAddingPartitions,
	"acked_ranges":      "Find out why that message is not acknowledged.",
	"coordinator_state": "Find out why that message is not acknowledged, or delete snapshots.",
	"isolation":         "Messages go out one at a time after a crash or an expired lease. That ends by itself.",
}

// withoutHealth is for a coordinator of release 0.7.0, which reports no health while its catalog lags.
func withoutHealth(lag uint64, atMost bool) *Diagnosis {
	if lag == 0 {
		return nil
	}
	return &Diagnosis{Cause: Unknown, Advice: "Ask again when its node has caught up with the cluster.",
		Summary: "The lag is " + formatBound(lag, atMost) + "; the coordinator has reported no details."}
}

func (s *subject) unknown() *Diagnosis { return withoutHealth(s.backlog, s.MayOvercount) }

func (s *subject) ok() *Diagnosis {
	d := &Diagnosis{Cause: OK, Summary: "The consumers are keeping up."}
	switch {
	case s.health.Breaker.State == call.BreakerOpen:
		d.Summary = "No failed message is left, and the next success closes the circuit breaker."
	case s.backlog == 0 && s.MayOvercount && s.settings.Filter != "" && !s.isPush():
		d.Summary = "No consumer is connected, and no message that matches the filter has been found."
	case s.backlog == 0 && s.isUnattended() && !s.isPush():
		d.Summary = "No message is waiting, and no consumer is connected."
	case s.backlog == 0:
		d.Summary = "No message is waiting."
	}
	return d
}
