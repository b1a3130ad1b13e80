package diagnosis

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Lost is the cause for messages that retention deleted before they were handled.
const Lost Cause = 40

// IsRecentLoss reports whether the last loss is still an alarm, whatever consumers and operators have done since.
func IsRecentLoss(l call.LostMessages) bool { return l.Count > 0 && l.LastAgo < call.MaxExcuse }

// withLoss adds a loss, which may be nil, to an alarm that has another cause. That cause is usually why it goes on.
func withLoss(d Diagnosis, loss *Diagnosis) Diagnosis {
	if loss != nil && d.Alarm && d.Cause != Lost {
		d.Summary += " " + loss.Summary
	}
	return d
}

func (s *subject) lost() *Diagnosis {
	return ofLosses(s.Description.Unhandled.Losses, "acknowledged", "in all")
}

// GroupLossScope qualifies a group's count, which is no bound for its other partitions.
const GroupLossScope = "in the partitions that had a committed offset"

func (g group) lost() *Diagnosis {
	d := ofLosses(g.Losses, "committed", GroupLossScope)
	if d != nil {
		d.Advice = g.adviseReset() + d.Advice
	}
	return d
}

// adviseReset returns what must precede the start of a consumer that would find no valid offset, or "".
func (g group) adviseReset() string {
	// The log's start moves on, so it is not given as an offset.
	deleted := g.resetArguments("earliest --partitions ", func(p *call.GroupPartition) (string, bool) {
		return fmt.Sprint(p.Partition), p.Offset >= 0 && model.Offset(p.Offset) < p.LogStart
	})
	missing := g.resetArguments("", func(p *call.GroupPartition) (string, bool) {
		return fmt.Sprintf("%d:%d", p.Partition, FirstWaiting(p)), p.Offset < 0 && Waiting(p) > 0
	})
	if deleted == "" && missing == "" {
		return ""
	}
	return fmt.Sprintf("First run `tapedeck group reset %s %s`, or a consumer with auto.offset.reset=latest skips the "+
		"waiting records. ", groupArgument(g.Name), cmp.Or(deleted, missing))
}

// resetArguments lists the partitions without a member that need a reset, of the first topic that has any.
func (g group) resetArguments(prefix string, describe func(*call.GroupPartition) (item string, isNeeded bool)) string {
	var topic string
	var items []string
	for p := range GroupPartitions(g.GroupDescription) {
		if p.Located == nil || p.Member != "" || (topic != "" && topic != p.Topic) {
			continue
		}
		if item, isNeeded := describe(p); isNeeded {
			topic = p.Topic
			items = append(items, item)
		}
	}
	if topic == "" {
		return ""
	}
	return topic + " " + prefix + strings.Join(items, ",")
}

func ofLosses(l call.LostMessages, handled, scope string) *Diagnosis {
	if !IsRecentLoss(l) {
		return nil
	}
	return &Diagnosis{Cause: Lost, Duration: l.LastAgo,
		Summary: fmt.Sprintf("Retention deleted messages %s ago that were not %s (%s %s).",
			formatDuration(l.LastAgo), handled, formatBound(l.Count, l.AtMost), scope),
		Advice: "The nodes' logs have the offsets, if the messages can be published again. To prevent more losses, " +
			"raise the topic's --retention or --retention-bytes, and find out why the backlog got so old."}
}

// discarding ends as soon as the subscription keeps its messages.
func (s *subject) discarding() *Diagnosis {
	dropped := &s.health.Discards
	if !s.settings.DropsRejected() || dropped.Count == 0 || dropped.LastAgo >= call.LongWindow {
		return nil
	}
	return &Diagnosis{Cause: Discarding, Message: &dropped.Last, Duration: dropped.LastAgo,
		Summary: fmt.Sprintf("Offset %d of partition %d was dropped %s ago, because it has failed and there is no "+
			"dead-letter topic (%d in all).", dropped.Last.Offset, dropped.Last.Partition,
			formatDuration(dropped.LastAgo), dropped.Count),
		Advice: fmt.Sprintf("Keep such messages with `tapedeck subscription update %s --dead-letter-topic TOPIC`. "+
			"The topic still has the dropped ones, so a seek delivers them again.", s.ref)}
}
