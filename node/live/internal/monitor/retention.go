package monitor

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
		if p.Lag == 0 {
			continue
		}
		if p.OldestTime != 0 && topic.RetentionTime != model.RetentionForever {
			age := now.Sub(time.Unix(0, int64(p.OldestTime)))
			used = max(used, float64(age)/float64(cmp.Or(topic.RetentionTime, model.DefaultRetention)))
		}
		if topic.RetentionBytes > 0 {
			backlog := float64(p.Bytes) * float64(p.Lag) / float64(p.KnownGaps().Count(p.LogStart, p.HighWatermark))
			used = max(used, backlog/float64(topic.RetentionBytes))
		}
	}
	return used
}
