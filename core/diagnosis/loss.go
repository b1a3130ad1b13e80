package diagnosis

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Lost is the cause for messages that retention deleted before they were handled.
const Lost Cause = 40

// lossAlarm is how long a loss is an alarm, whatever consumers and operators do meanwhile.
const lossAlarm = time.Hour

// IsRecentLoss reports whether the last loss is still an alarm.
func IsRecentLoss(l call.LostMessages) bool { return l.Count > 0 && l.LastAgo < lossAlarm }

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

// adviseReset returns what must precede the start of a consumer whose committed offset has been deleted, or "".
func (g group) adviseReset() string {
	var topic string
	var partitions []string
	for i := range g.Partitions {
		p := &g.Partitions[i]
		isDeleted := p.Located != nil && p.Offset >= 0 && model.Offset(p.Offset) < p.LogStart
		if isDeleted && p.Member == "" && (topic == "" || topic == p.Topic) {
			topic = p.Topic
			partitions = append(partitions, fmt.Sprint(p.Partition))
		}
	}
	if topic == "" {
		return ""
	}
	return fmt.Sprintf("First run `tapedeck group reset %s %s earliest --partitions %s`, or a consumer with "+
		"auto.offset.reset=latest skips the remaining records too. ", groupArgument(g.Name), topic,
		strings.Join(partitions, ","))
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
