package services

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// retentionLimits are the limits at which a partition deletes messages.
type retentionLimits struct {
	time  time.Duration
	bytes uint64 // 0: no limit
}

func retentionOfTopic(t *model.Topic) retentionLimits {
	if t.Cleanup.Policy == model.CleanupCompact {
		return retentionLimits{time: t.Retention()}
	}
	return retentionLimits{time: t.Retention(), bytes: t.Settings.RetentionBytes}
}

// leftBySize estimates when a backlog of some age reaches the size limit, if that comes before the time limit.
func (r retentionLimits) leftBySize(p *call.SubscriptionPartition, age time.Duration,
) (left time.Duration, isSooner bool) {
	stored := p.KnownGaps().Count(p.LogStart, p.HighWatermark)
	if r.bytes == 0 || p.Lag == 0 || p.Bytes == 0 || stored == 0 {
		return 0, false
	}
	messageBytes := float64(p.Bytes) / float64(stored)
	room := max(0, float64(r.bytes)/messageBytes-float64(p.Lag)) // in messages

	// The average rate covers producers that pause between batches, and the recent one a new burst.
	perSecond := float64(p.Lag) / max(age, time.Second).Seconds()
	if recent := p.RecentPublishes; recent.Window > 0 {
		perSecond = max(perSecond, float64(recent.Count)/recent.Window.Seconds())
	}
	seconds := room / perSecond
	if seconds >= (r.time - age).Seconds() {
		return 0, false
	}
	return time.Duration(seconds) * time.Second, true
}
