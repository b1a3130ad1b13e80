package engine

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// RetentionUsed returns the largest share of a retention limit, by time or size, that the backlog
// of any partition has reached. From 1 on, retention can delete unacknowledged messages.
// The backlog's size is estimated from the partition's average message size.
func RetentionUsed(topic model.TopicSettings, partitions []call.SubscriptionPartition, now time.Time) (used float64) {
	for i := range partitions {
		p := &partitions[i]
		isUnwanted := p.Ready.IsUnmatched && p.Ready.Retrying == 0
		if p.Lag > 0 && !isUnwanted {
			stored := p.KnownGaps().Count(p.LogStart, p.HighWatermark)
			used = max(used, usedBy(topic, p.OldestTime, float64(p.Bytes)*float64(p.Lag)/float64(stored), now))
		}
	}
	return used
}

// GroupRetentionUsed is RetentionUsed for one partition of a consumer group, in which so many messages wait.
func GroupRetentionUsed(topic model.TopicSettings, p *call.GroupPartition, waiting uint64, now time.Time) float64 {
	if waiting == 0 {
		return 0
	}
	stored := p.Gaps.Count(p.LogStart, p.HighWatermark)
	return usedBy(topic, p.Backlog.OldestTime, float64(p.Bytes)*float64(waiting)/float64(stored), now)
}

func usedBy(topic model.TopicSettings, oldest model.Wall, bytes float64, now time.Time) (used float64) {
	if oldest != 0 && topic.RetentionTime != model.RetentionForever {
		age := now.Sub(time.Unix(0, int64(oldest)))
		used = max(used, float64(age)/float64(cmp.Or(topic.RetentionTime, model.DefaultRetention)))
	}
	if topic.RetentionBytes > 0 {
		used = max(used, bytes/float64(topic.RetentionBytes))
	}
	return used
}
