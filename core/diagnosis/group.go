package diagnosis

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file diagnoses a Kafka consumer group, of which the broker sees only the members and their commits.

// groupLimits are fixed, because a group has no settings.
var groupLimits = limits{stuckAfter: call.StuckAfter}

// OfGroup diagnoses a consumer group whose partitions have their bounds and backlogs.
func OfGroup(d *call.GroupDescription) Diagnosis {
	if d.Type == call.GroupShare {
		return ofShareGroup(d)
	}
	g := group{d}
	if !d.Health.Known() {
		return judge([]finder{g.unavailable}, []finder{g.unknown, g.unmeasured, g.ok})
	}
	found := judge([]finder{g.unavailable, g.unreadable, g.stopped, g.fallingBehind, g.lost},
		[]finder{g.lateCommit, g.noConsumer, g.behind, g.unmeasured, g.ok})
	return withLoss(found, g.lost())
}

// OfShareGroup returns the most urgent diagnosis of a share group's subscriptions, which are in the order of
// d.Subscriptions. One that could not be read is nil.
func OfShareGroup(d *call.GroupDescription, subscriptions []*call.GetSubscriptionResult) Diagnosis {
	urgency := func(found *Diagnosis) int {
		switch {
		case found.Alarm:
			return 2
		case found.Cause != OK:
			return 1
		}
		return 0
	}
	worst, highest := ofShareGroup(d), -1
	if worst.Alarm {
		return worst
	}
	for i, r := range subscriptions {
		found := Diagnosis{Summary: "It could not be read."}
		if r != nil {
			found = Of(r)
		}
		if urgency(&found) > highest {
			worst, highest = found, urgency(&found)
			worst.Topic = d.Subscriptions[i].Topic
			worst.Summary = "Subscription " + d.Subscriptions[i].Ref + ": " + found.Summary
		}
	}
	return worst
}

// ofShareGroup is an alarm only for a topic without a subscription, because subscriptions have alerts of their own.
// See OfShareGroup.
func ofShareGroup(d *call.GroupDescription) Diagnosis {
	if blocked := (group{d}).unavailable(); blocked != nil {
		blocked.Alarm = true
		blocked.Summary += " The group cannot start to read that topic until all its partitions are available."
		return *blocked
	}
	if len(d.Subscriptions) == 0 {
		return Diagnosis{Summary: "This share group has no subscription yet."}
	}
	return Diagnosis{Summary: "This is a share group, so each of its subscriptions has a diagnosis.",
		Advice: fmt.Sprintf("See `tapedeck subscription get %s`.", d.Subscriptions[0].Ref)}
}

// SpareMembers returns the members that have no partition because each topic has fewer partitions than there are
// members. It reads the assignments, because Partitions lacks the topics that the caller may not see.
func SpareMembers(d *call.GroupDescription) map[string]bool {
	isBusy, partitions := map[string]bool{}, map[string]int{}
	widest := 0
	consumergroup.EachAssigned(d, func(member, topic string, _ model.Partition) {
		isBusy[member] = true
		partitions[topic]++
		widest = max(widest, partitions[topic])
	})
	if d.State != call.GroupStable || widest == 0 || widest >= len(d.Members) {
		return nil
	}
	spare := map[string]bool{}
	for _, m := range d.Members {
		if !isBusy[m.ID] {
			spare[m.ID] = true
		}
	}
	return spare
}

// group is a consumer group under diagnosis.
type group struct{ *call.GroupDescription }

// GroupPartitions yields a group's partitions, including the unassigned ones.
func GroupPartitions(d *call.GroupDescription) iter.Seq[*call.GroupPartition] {
	return func(yield func(*call.GroupPartition) bool) {
		for _, list := range [][]call.GroupPartition{d.Partitions, d.Unassigned} {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// firstWaiting returns the offset from which a located partition's messages wait for a commit. It is beyond the log if
// that is unknown.
func firstWaiting(p *call.GroupPartition) model.Offset {
	start := p.LagStart()
	if p.Offset < 0 && p.Backlog.OldestTime != 0 {
		start = p.Backlog.Start
	}
	return max(p.LogStart, start)
}

// Waiting returns how many messages are known to wait for a commit. Unlike the lag, it needs no committed offset.
func Waiting(p *call.GroupPartition) uint64 {
	if p.Located == nil || firstWaiting(p) >= p.HighWatermark {
		return 0
	}
	return p.Gaps.Count(firstWaiting(p), p.HighWatermark)
}

func (g group) lag() (total uint64) {
	for p := range GroupPartitions(g.GroupDescription) {
		total += Waiting(p)
	}
	return total
}

// age returns how long a partition's first uncommitted message has waited.
func (g group) age(p *call.GroupPartition) time.Duration {
	if Waiting(p) == 0 || p.Backlog.OldestTime == 0 {
		return 0
	}
	return max(1, time.Duration(g.Health.Now-p.Backlog.OldestTime))
}

func (g group) worst(atLeast time.Duration, of func(*call.GroupPartition) time.Duration) (*call.GroupPartition, int) {
	return worstOf(GroupPartitions(g.GroupDescription), atLeast, of)
}

// patience returns how long a partition's consumer may be absent. One that assigns its own partitions shows only
// when it commits.
func patience(p *call.GroupPartition) time.Duration {
	if p.Progress.SelfAssigned {
		return call.StuckAfter
	}
	return call.AlarmAfter
}

// absence returns how long a partition has had no consumer. A rebalance only interrupts an assignment.
func (g group) absence(p *call.GroupPartition) time.Duration {
	if p.Member != "" || p.Progress.UnattendedFor <= g.Health.RebalancingFor {
		return 0
	}
	return p.Progress.UnattendedFor
}

func (g group) isAbandoned(p *call.GroupPartition) bool {
	return g.absence(p) >= patience(p) && !g.wasLeftStuck(p)
}

// wasLeftStuck reports whether a partition was stuck when its consumer left, as one with a hung handler does by itself.
// The last commit can have followed the last poll.
func (g group) wasLeftStuck(p *call.GroupPartition) bool {
	absence := g.absence(p)
	stuckFor := min(g.age(p), p.Progress.UnchangedFor) - absence
	return absence > 0 && absence < call.MaxExcuse && stuckFor >= call.StuckAfter-call.NoticeAfter
}

// describeMember returns a member's ID with its host.
func (g group) describeMember(id string) string {
	for _, m := range g.Members {
		if m.ID == id && m.Host != "" {
			return oneLine(id) + " at " + oneLine(m.Host)
		}
	}
	return oneLine(id)
}

func aboutPartition(cause Cause, p *call.GroupPartition) *Diagnosis {
	return &Diagnosis{Cause: cause, Topic: p.Topic, Member: model.MemberID(p.Member),
		Message: &call.PartitionOffset{Partition: p.Partition, Offset: FirstWaiting(p)}}
}

func (g group) unavailable() *Diagnosis {
	for i := range g.Partitions {
		if p := &g.Partitions[i]; p.Err != nil {
			return &Diagnosis{Cause: Blocked, Advice: "Check the nodes with `tapedeck cluster status`.",
				Summary: sentence(fmt.Sprintf("Partition %d of %s is unavailable: %s", p.Partition, p.Topic, p.Err.Message))}
		}
	}
	return nil
}

// MayBeUnreadable reports whether OfGroup needs the Backlog.Unreadable of a partition in which messages wait.
func MayBeUnreadable(p *call.GroupPartition) bool { return p.Progress.UnchangedFor >= call.NoticeAfter }

// FirstWaiting returns the offset at which the consumer of a located partition continues.
func FirstWaiting(p *call.GroupPartition) model.Offset { return p.Gaps.Skip(firstWaiting(p)) }

// unreadable does not quote the store's error, which needs the monitor permission.
func (g group) unreadable() *Diagnosis {
	for i := range g.Partitions {
		p := &g.Partitions[i]
		var why string
		switch {
		case p.Backlog.Unreadable == call.ObjectLost: // it can have ended the consumers
			why = "where an object is missing or corrupt"
		case p.Backlog.Unreadable == call.StoreFails && !g.isAbandoned(p):
			why = "which fails"
		default:
			continue
		}
		d := aboutPartition(Blocked, p)
		d.Member = ""
		d.Summary = fmt.Sprintf("Partition %d of %s is blocked: the next messages are only in the object store, %s.",
			p.Partition, p.Topic, why)
		d.Advice = storeAdvice(p.Backlog.Unreadable, p.Topic, fmt.Sprintf(
			"stop them, and run `tapedeck group reset %s %s %d:OFFSET`", groupArgument(g.Name), p.Topic, p.Partition))
		return d
	}
	return nil
}

// endlessRebalance has the cause Hung, because a rebalance waits for the members' handlers to end.
func (g group) endlessRebalance() *Diagnosis {
	limit := call.StuckAfter // the lag may be only the job that it waits for
	if g.lag() >= call.MinMessages {
		limit = call.AlarmAfter
	}
	if g.Health.RebalancingFor < limit {
		return nil
	}
	d := &Diagnosis{Cause: Hung, Duration: g.Health.RebalancingFor, Member: model.MemberID(g.Health.Awaited),
		Advice: "Look for members that keep restarting."}
	d.Summary = "A rebalance has not ended for " + formatDuration(d.Duration)
	if d.Member != "" {
		d.Summary += ": it waits for " + g.describeMember(g.Health.Awaited)
		d.Advice = "Restart that consumer if it no longer polls, and look for members that keep restarting."
	}
	d.Summary += "."
	return d
}

// crashLoop needs no position, which a group lacks before its first commit. Any stored message may be waiting.
func (g group) crashLoop() *Diagnosis {
	restarts := g.Health.Restarts
	if restarts.For < call.AlarmAfter {
		return nil
	}
	for p := range GroupPartitions(g.GroupDescription) {
		if p.Located == nil || p.HighWatermark <= p.LogStart {
			continue
		}
		return &Diagnosis{Cause: Stuck, Topic: p.Topic, Duration: restarts.For,
			Summary: fmt.Sprintf("The consumers of %s have restarted %d times in %s, and the group has committed nothing.",
				p.Topic, restarts.Count, formatDuration(restarts.For)),
			Advice: "Read the consumer's log. With auto.offset.reset=latest, each restart skips the records " +
				"that were published before it."}
	}
	return nil
}

// stopped judges whether messages wait while nothing is committed.
func (g group) stopped() *Diagnosis {
	if rebalance := g.endlessRebalance(); rebalance != nil {
		return rebalance
	}
	if loop := g.crashLoop(); loop != nil {
		return loop
	}
	var f finding[*call.GroupPartition]
	catchingUp := g.membersCatchingUp()
	for p := range GroupPartitions(g.GroupDescription) {
		f.add(groupLimits, p, g.queue(p, catchingUp))
	}
	switch f.symptom {
	case onTime:
		return nil
	case unattended:
		return g.noConsumer()
	default:
		return g.stuck(f.partition, f.count)
	}
}

func (g group) queue(p *call.GroupPartition, catchingUp map[string]bool) queue {
	q := queue{waited: g.age(p), stoppedFor: p.Progress.UnchangedFor, awaitsTurn: catchingUp[p.Member],
		isAnonymous: p.Progress.SelfAssigned}
	if g.isAbandoned(p) {
		q.absentFor = g.absence(p)
	}
	return q
}

// OfGroupMembers returns an alarm for each member that has a stuck partition.
func OfGroupMembers(d *call.GroupDescription) map[string]*Diagnosis {
	g, found := group{d}, map[string]*Diagnosis{}
	catchingUp := g.membersCatchingUp()
	for i := range d.Partitions {
		p := &d.Partitions[i]
		isReadable := p.Backlog.Unreadable == call.NoReadProblem
		if symptom, _ := groupLimits.overdue(g.queue(p, catchingUp)); p.Member != "" && isReadable && symptom != onTime {
			found[p.Member] = g.stuck(p, 1)
			found[p.Member].Alarm = true
		}
	}
	return found
}

// membersCatchingUp returns the members that have lately committed old messages of some partition. A client works
// through one partition's prefetched records before it turns to the next.
func (g group) membersCatchingUp() map[string]bool {
	members := map[string]bool{}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if p.Member != "" && p.Progress.UnchangedFor < call.AlarmAfter && g.wasBehindAtCommit(p) {
			members[p.Member] = true
		}
	}
	return members
}

// uncommittedFor returns how long a partition's messages have waited for a consumer that is there.
func (g group) uncommittedFor(p *call.GroupPartition) time.Duration {
	if g.isAbandoned(p) {
		return 0
	}
	return min(g.age(p), p.Progress.UnchangedFor)
}

// unreadFor returns how long a partition's messages have waited without a consumer.
func (g group) unreadFor(p *call.GroupPartition) time.Duration {
	d := min(g.age(p), g.absence(p))
	if p.Progress.SelfAssigned && d < patience(p) {
		return 0 // its consumer may be at work
	}
	return d
}

// stuck suggests no reset, because the committed offset need not be that of the message which holds the consumer up.
func (g group) stuck(p *call.GroupPartition, count int) *Diagnosis {
	d := aboutPartition(Stuck, p)
	d.Duration = g.uncommittedFor(p)
	d.Summary = fmt.Sprintf("Partition %d of %s is stuck at offset %d for %s%s%s: commits cannot tell whether "+
		"its handler fails or hangs.", p.Partition, p.Topic, d.Message.Offset, formatDuration(d.Duration),
		on(model.MemberID(g.describeMember(p.Member))), others(count))
	d.Advice = "Read the consumer's log. The cause can be any later message, the consumer, or what it depends on."
	if p.Offset < 0 {
		d.Summary = fmt.Sprintf("Partition %d of %s has no committed offset%s, although %s from offset %d on waited "+
			"for up to %s%s.", p.Partition, p.Topic, on(model.MemberID(g.describeMember(p.Member))),
			formatMessages(Waiting(p)), d.Message.Offset, formatDuration(d.Duration), others(count))
		d.Advice = "Read the consumer's log. It may fail or hang at any message of the partition, or have skipped " +
			"these after a restart because of auto.offset.reset=latest."
	}
	if g.wasLeftStuck(p) {
		d.Advice = "Its consumer has left the group, as a client does when a handler outlasts max.poll.interval.ms. " +
			g.adviseReset() + d.Advice
	}
	return d
}

func (g group) lateCommit() *Diagnosis {
	p, count := g.worst(call.AlarmAfter, func(p *call.GroupPartition) time.Duration {
		if g.unreadFor(p) > 0 { // the wait began before the session of a dead consumer ended
			return 0
		}
		return g.uncommittedFor(p)
	})
	if count == 0 {
		return nil
	}
	d := aboutPartition(Behind, p)
	d.Duration = g.uncommittedFor(p)
	d.Summary = fmt.Sprintf("Partition %d of %s has waited at offset %d for %s%s, with %s to commit.", p.Partition,
		p.Topic, d.Message.Offset, formatDuration(d.Duration), on(model.MemberID(g.describeMember(p.Member))),
		formatMessages(Waiting(p)))
	return d
}

func (g group) noConsumer() *Diagnosis {
	p, count := g.worst(call.AlarmAfter, g.unreadFor)
	if p == nil {
		return nil
	}
	d := aboutPartition(NoConsumer, p)
	d.Duration = g.unreadFor(p)
	if len(g.Members) > 0 {
		d.Summary = fmt.Sprintf("No member reads partition %d of %s%s, with %s waiting for up to %s.", p.Partition, p.Topic,
			others(count), formatMessages(Waiting(p)), formatDuration(g.age(p)))
		d.Advice = g.adviseReset() + fmt.Sprintf("Subscribe a consumer to that topic, or delete the group's offsets "+
			"for it with `tapedeck group delete-offsets %s %s`.", groupArgument(g.Name), p.Topic)
		isRead := func(other call.GroupPartition) bool { return other.Topic == p.Topic && other.Member != "" }
		if slices.ContainsFunc(g.Partitions, isRead) {
			d.Advice = "The group has not rebalanced since the partition was added. Stop its consumers. " + g.adviseReset() +
				"Then start them again."
		}
		return d
	}
	oldest, _ := g.worst(0, g.age)
	d.Summary = fmt.Sprintf("No consumer is a member or commits, with %s waiting for up to %s.", formatMessages(g.lag()),
		formatDuration(g.age(oldest)))
	d.Advice = g.adviseReset() + "Start a consumer, or delete the group if nothing needs it. If one is running, " +
		"read its log."
	return d
}

func (g group) behind() *Diagnosis {
	f := g.flow()
	return f.describe(formatMessages(g.lag()), "committed")
}

func (g group) fallingBehind() *Diagnosis {
	d := g.behind()
	if d == nil || d.Cause != TooSlow {
		return nil
	}
	d.Advice = "Add consumers, or speed up the handler."
	if _, behind := g.worst(call.RateWindow, g.age); behind == 1 && len(g.Partitions) > 1 {
		d.Advice = "Only one partition is behind: speed up the handler, or spread the keys more evenly."
	} else if len(g.Members) >= len(g.Partitions) {
		d.Advice = allPartitionsBusy
	}
	// The rates end with the last commit, so they stay the same while a handler hangs.
	if p, count := g.worst(call.AlarmAfter, g.uncommittedFor); count > 0 && !g.membersCatchingUp()[p.Member] {
		d.Advice = fmt.Sprintf("Partition %d of %s has had no commit for %s%s. %s%s", p.Partition, p.Topic,
			formatDuration(g.uncommittedFor(p)), on(model.MemberID(g.describeMember(p.Member))), unlessItHangs, d.Advice)
	}
	return d
}

// unmeasured finds a partition that may have a problem which its commits do not show.
func (g group) unmeasured() *Diagnosis {
	// A new coordinator does not know which topics such a group has read.
	if len(g.Members) == 0 && len(g.Partitions)+len(g.Unassigned) == 0 {
		return &Diagnosis{Cause: Unknown, Summary: "The group has no members and no offsets, so its progress is unknown.",
			Advice: "If it should be consuming, read the consumer's log."}
	}
	for p := range GroupPartitions(g.GroupDescription) {
		// Deleted messages count too, because their loss is not recorded without an offset.
		mayHaveHadMessages := p.Located == nil || p.HighWatermark > 0
		if p.Offset < 0 && mayHaveHadMessages {
			d := &Diagnosis{Cause: Unknown, Summary: fmt.Sprintf(
				"Partition %d of %s has no committed offset, so its progress is unknown.", p.Partition, p.Topic)}
			if !slices.ContainsFunc(g.Partitions, func(p call.GroupPartition) bool { return p.Offset >= 0 }) {
				d.Advice = "The group has committed nothing. If it should, read the consumer's log."
			}
			return d
		}
		if p.Located != nil && p.Offset > 0 && model.Offset(p.Offset) > p.HighWatermark {
			return &Diagnosis{Cause: Unknown, Topic: p.Topic,
				Summary: fmt.Sprintf("The committed offset %d of partition %d of %s is beyond its end, %d, so its lag is "+
					"unknown.", p.Offset, p.Partition, p.Topic, p.HighWatermark),
				Advice: fmt.Sprintf("Stop the consumers, and run `tapedeck group reset %s %s %d:OFFSET`.",
					groupArgument(g.Name), p.Topic, p.Partition)}
		}
		if Waiting(p) > 0 && p.Backlog.OldestTime == 0 {
			return &Diagnosis{Cause: Unknown, Summary: fmt.Sprintf(
				"Partition %d of %s has a lag of %s, whose age could not be read.",
				p.Partition, p.Topic, formatMessages(Waiting(p)))}
		}
	}
	return nil
}

func (g group) unknown() *Diagnosis { return withoutHealth(g.lag(), false) }

func (g group) ok() *Diagnosis {
	d := &Diagnosis{Cause: OK, Summary: "The consumers are keeping up."}
	switch {
	case g.State.IsRebalancing():
		d.Summary = "The group is rebalancing."
	case g.lag() == 0:
		d.Summary = "No message is waiting."
	}
	return d
}
