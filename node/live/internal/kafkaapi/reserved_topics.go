package kafkaapi

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/kafka"
)

// reservedTopics hold the state of Kafka's own brokers. Tapedeck keeps such state elsewhere, and a tool like Burrow
// would take an empty topic of that name for a cluster without groups. Only their creation is refused, because
// earlier releases and the native API allow it.
var reservedTopics = []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"}

func isReservedTopic(name string) bool { return slices.Contains(reservedTopics, name) }

// reservedTopicError has the code that Kafka uses for __cluster_metadata.
func reservedTopicError(name string) *kafka.Error {
	return kafka.Errorf(kafka.InvalidRequest, "%s is the name of an internal topic of Kafka; choose another name", name)
}
