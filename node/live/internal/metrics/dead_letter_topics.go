package metrics

import (
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// deadLetterTopics describes the partitions of dead-letter topics that this node leads. Queries add up the nodes.
func deadLetterTopics(to engine.Sink, s *core.Shard) {
	waiting := to.Gauge("tapedeck_dead_letter_topic_waiting",
		"Dead letters that wait for a redrive or dismissal.", "topic")
	used := to.Gauge("tapedeck_dead_letter_topic_retention_used_ratio",
		"Share of the retention time or size that the oldest waiting dead letter has reached.", "topic")
	lost := to.Gauge("tapedeck_dead_letter_topic_lost",
		"Dead letters that retention has deleted while they waited.", "topic")
	sinceLoss := to.Gauge("tapedeck_dead_letter_topic_last_loss_age_seconds",
		"Time since retention last deleted a waiting dead letter.", "topic")
	bySubscription := to.Gauge("tapedeck_subscription_dead_letters_waiting",
		"Waiting dead letters in the subscription's dead-letter topic, if there are any. It is an upper bound if "+
			"subscriptions share that topic.", "subscription")
	topics := core.DeadLetterTopics(s)
	if len(topics) == 0 {
		return
	}
	for topic, status := range topics {
		waiting(float64(status.Waiting), topic)
		used(float64(status.RetentionUsedPermille)/1000, topic)
		lost(float64(status.Lost), topic)
		if status.Lost > 0 {
			sinceLoss(max(0, time.Since(time.Unix(0, int64(status.LastLoss))).Seconds()), topic)
		}
	}
	for _, sub := range s.Catalog().Subscriptions() {
		if count := topics[sub.Settings.DeadLetterTopic].Waiting; count > 0 {
			bySubscription(float64(count), sub.Ref())
		}
	}
}
