package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
)

// This file measures and explains the backlog of a subscription.

func (s *subject) flow() (f flow) {
	if s.isUnattended() || s.isWaitingToPush() {
		return f
	}
	for _, p := range s.withBacklog {
		waited := s.waited(p)
		// Otherwise the backlog is only the running jobs, whose number follows the traffic.
		queuedFor := waited - min(max(p.Progress.JobTime, s.heldFor(p)), s.stuckAfter)
		if waited < call.RateWindow || queuedFor < call.NoticeAfter || s.isHeldUp(p) {
			continue
		}
		f.partitions++
		f.age = max(f.age, waited)
		f.queuedFor = max(f.queuedFor, queuedFor)
		f.addRates(backlogOf(p), call.Advance{Window: s.health.Window, Count: p.Health.Completed}, p.RecentPublishes,
			p.Progress.Trend, p.TrendPublishes)
	}
	return f
}

// isHeldUp reports whether a retry explains a partition's backlog, which is then no matter of speed.
func (s *subject) isHeldUp(p *call.SubscriptionPartition) bool {
	hasOtherKeys := s.isShared() && backlogOf(p) >= p.Health.Waiting+call.MinMessages
	return s.keepsOrder() && (p.Health.Failed.For >= call.RateWindow || (p.Health.Deferred && !hasOtherKeys))
}

// behind describes a backlog of old messages.
func (s *subject) behind() *Diagnosis {
	f := s.flow()
	d := f.describe(s.formatBacklog(s.backlog), "acked")
	if d == nil {
		return nil
	}
	if s.maxWait > 0 {
		d.Cause = Behind
	}
	if d.Cause != TooSlow {
		return d
	}
	d.Advice = s.speedAdvice(f.partitions)
	var returned uint64
	for _, p := range s.withBacklog {
		returned += p.Health.Returned
	}
	if float64(returned) > d.Rates.Acks*s.health.Window.Seconds() {
		d.Summary += fmt.Sprintf(" %d deliveries failed in the last %s.", returned, formatDuration(s.health.Window))
		d.Advice = "Find out why messages fail or pass the ack deadline. More consumers may not help."
	}
	return d
}

// fallingBehind goes by the declared time if there is one, and otherwise by the backlog's growth.
func (s *subject) fallingBehind() *Diagnosis {
	if s.isLate() {
		return s.late()
	}
	slow := s.behind()
	if slow == nil || slow.Cause != TooSlow {
		return nil
	}
	d := cmp.Or(s.limited(), slow)
	// A handler that hangs looks like a slow consumer until stuck_after has passed.
	if long := s.running(); long != nil && long.Duration >= call.RateWindow {
		d.Advice = long.Summary + " " + unlessItHangs + d.Advice
	}
	return d
}

// unlessItHangs follows a sentence about one consumer, and precedes the advice for a slow one.
const unlessItHangs = "If its log shows that it hangs, restart that consumer. Otherwise: "

// isLate reports whether a message has waited for longer than the subscription declares that it may.
func (s *subject) isLate() bool {
	_, count := s.worst(s.maxWait, s.waited)
	return s.maxWait > 0 && count > 0
}

func (s *subject) late() *Diagnosis {
	oldest, _ := s.worst(0, s.waited)
	d := &Diagnosis{Cause: Behind, Advice: s.speedAdvice(len(s.Partitions))}
	if cause := cmp.Or(s.noConsumer(), s.retrying(), s.running(), s.delayed(), s.limited(), s.behind()); cause != nil {
		cause.Advice = cmp.Or(cause.Advice, "Speed up the consumers, or raise --max-backlog-wait.")
		d = cause
	}
	d.Duration = s.waited(oldest)
	d.Summary = strings.TrimSpace(fmt.Sprintf("A message has waited for %s, and the limit is %s. %s",
		formatDuration(d.Duration), formatDuration(s.maxWait), d.Summary))
	return d
}

// beforeAddingPartitions goes with every suggestion to add partitions. It concerns all groups that read the topic.
const beforeAddingPartitions = "Before you add partitions, run all Kafka consumers of the topic with " +
	"auto.offset.reset=earliest, or they skip the first records of the new ones. Keys also move, so a key's new " +
	"messages may be consumed before its older ones."

const allPartitionsBusy = "Each partition has its own consumer already: speed up the handler, or add partitions and " +
	"consumers. " + beforeAddingPartitions

func (s *subject) hasIdleMember() bool {
	return slices.ContainsFunc(s.Description.Members, func(m call.MemberState) bool { return m.Leased == 0 })
}

func (s *subject) speedAdvice(partitionsBehind int) string {
	switch {
	case s.isPush():
		return "Speed up the endpoint, or raise --push-concurrency."
	case s.settings.KeyOrdered && s.hasIdleMember():
		return "Some consumers are idle, so more will not help: speed up the handler, or spread the keys more evenly."
	case s.settings.KeyOrdered:
		return "Speed up the handler. More consumers help only if the backlog has many keys."
	case s.isShared():
		return "Add consumers, or speed up the handler."
	case len(s.Description.Members) > len(s.Partitions):
		return "Some consumers are idle, because ordered mode gives each partition to only one. If order does not " +
			"matter, use a subscription with --mode shared. Otherwise, speed up the handler, or add partitions. " +
			beforeAddingPartitions
	case partitionsBehind == 1 && len(s.Partitions) > 1:
		return "Only one partition is behind: speed up the handler, or spread the keys more evenly."
	case len(s.Description.Members) == len(s.Partitions):
		return allPartitionsBusy
	}
	return "Add consumers, or speed up the handler."
}
