package diagnosis

import (
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

// Lost is the cause for messages that retention deleted before they were handled.
const Lost Cause = 40

// LossAlarm is how long a loss is an alarm, whatever consumers and operators do meanwhile.
const LossAlarm = time.Hour

// IsRecentLoss reports whether the last loss is still an alarm.
func IsRecentLoss(l call.LostMessages) bool { return l.Count > 0 && l.LastAgo < LossAlarm }

func (s *subject) lost() *Diagnosis {
	return ofLosses(s.Description.Unhandled.Losses, "acknowledged", "in all")
}

// GroupLossScope qualifies a group's count, which is no bound for its other partitions.
const GroupLossScope = "in the partitions that had a committed offset"

func (g group) lost() *Diagnosis { return ofLosses(g.Losses, "committed", GroupLossScope) }

func ofLosses(l call.LostMessages, handled, scope string) *Diagnosis {
	if !IsRecentLoss(l) {
		return nil
	}
	return &Diagnosis{Cause: Lost, Duration: l.LastAgo,
		Summary: fmt.Sprintf("Retention deleted messages %s ago that were not %s (%s %s).",
			FormatDuration(l.LastAgo), handled, formatBound(l.Count, l.AtMost), scope),
		Advice: "The nodes' logs have the offsets, if the messages can be published again. To prevent more losses, " +
			"raise the topic's --retention or --retention-bytes, and find out why the backlog got so old."}
}
