package main

import (
	"maps"
	"slices"
	"strings"
)

// promise is what a producer's settings guarantee with Kafka, while nodes fail but lose no data.
type promise struct {
	// stored: an acknowledged record is in the log.
	stored bool
	// ordered: the last copies of the acknowledged records are in the order of sending.
	ordered bool
	// once: no record has two copies.
	once bool
	// succeeds: the client retries for longer than any fault lasts, so no record fails.
	succeeds bool
	// acksOne: the client waits only for the leader. Kafka can then lose a record, but Tapedeck must not.
	acksOne bool
}

var (
	exactlyOnce = promise{stored: true, ordered: true, once: true, succeeds: true}
	inOrder     = promise{stored: true, ordered: true, succeeds: true}
	atLeastOnce = promise{stored: true, succeeds: true}
)

// fewRetries is the promise of a client that reports a failure after a few seconds.
func (p promise) fewRetries() promise {
	p.succeeds = false
	return p
}

// leaderOnly is the promise of a client that sends acks=1 and retries for only a few seconds.
func (p promise) leaderOnly() promise {
	p.acksOne = true
	return p.fewRetries()
}

// promisesOfKafka drops what only Tapedeck guarantees.
func promisesOfKafka(producers map[string]promise) map[string]promise {
	weaker := maps.Clone(producers)
	for role, p := range weaker {
		p.stored = p.stored && !p.acksOne
		weaker[role] = p
	}
	return weaker
}

var (
	idempotentByDefault = map[string]promise{
		defaultProducer: exactlyOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder}
	librdkafkaPromises = map[string]promise{
		defaultProducer: atLeastOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder}
)

// promises has the producers of each client. A name without a version stands for the newest one. With the
// suffix -848, its consumers have group.protocol=consumer, and with -share they are share consumers.
var promises = map[string]map[string]promise{
	"java":           idempotentByDefault,
	"java-3.6":       idempotentByDefault,
	"confluent":      librdkafkaPromises,
	"librdkafka-2.3": librdkafkaPromises,
	"librdkafka-2.6": librdkafkaPromises,
	"kafka-python":   idempotentByDefault,
	// It has no idempotence, and by default never retries.
	"kafka-python-2.0": {defaultProducer: atLeastOnce.leaderOnly(), serialProducer: inOrder.leaderOnly()},
	"franz-go":         idempotentByDefault,
	"java-848":         idempotentByDefault,
	"confluent-848":    librdkafkaPromises,
	"franz-go-848":     idempotentByDefault,
	"java-share":       idempotentByDefault,
	"confluent-share":  librdkafkaPromises,
	"franz-go-share":   idempotentByDefault,
	"kafkajs": {defaultProducer: atLeastOnce.fewRetries(), idempotentProducer: exactlyOnce.fewRetries(),
		serialProducer: inOrder.fewRetries()},
	"sarama": {defaultProducer: atLeastOnce.leaderOnly(), idempotentProducer: exactlyOnce.fewRetries(),
		serialProducer: inOrder.leaderOnly()},
	// On Kafka too, its retries change the order even with one request in flight, and its idempotent producer
	// duplicates and loses records.
	"sarama-1.38": {defaultProducer: atLeastOnce.leaderOnly(), serialProducer: atLeastOnce.leaderOnly()},
	// kafka-go has no idempotence, and by default asks for no acknowledgment.
	"kafka-go": {defaultProducer: {}, serialProducer: inOrder.fewRetries()},
}

func usesShareGroups(client string) bool { return strings.HasSuffix(client, "-share") }

func kafkaClients() []string { return slices.Sorted(maps.Keys(promises)) }
