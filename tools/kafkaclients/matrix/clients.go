package main

import (
	"maps"
	"slices"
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

// The clients of Tapedeck's own API: the Go client of this source tree, and the command line of a release.
const (
	nativeClient = "native"
	releasedCLI  = "cli"
)

var (
	idempotentByDefault = map[string]promise{
		defaultProducer: exactlyOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder}
	librdkafkaPromises = map[string]promise{
		defaultProducer: atLeastOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder}
	withFewRetries = map[string]promise{defaultProducer: atLeastOnce.fewRetries(),
		idempotentProducer: exactlyOnce.fewRetries(), serialProducer: inOrder.fewRetries()}
)

// promises has the producers of each client. A name without a version stands for the newest one.
var promises = map[string]map[string]promise{
	"java":           idempotentByDefault,
	"java-3.6":       idempotentByDefault,
	"confluent":      librdkafkaPromises,
	"librdkafka-2.3": librdkafkaPromises,
	"librdkafka-2.6": librdkafkaPromises,
	"kafka-python":   idempotentByDefault,
	// It has no idempotence, and by default never retries.
	"kafka-python-2.0": {defaultProducer: atLeastOnce.fewRetries(), serialProducer: inOrder.fewRetries()},
	"franz-go":         idempotentByDefault,
	"kafkajs":          withFewRetries,
	"sarama":           withFewRetries,
	"sarama-1.38":      withFewRetries,
	// kafka-go has no idempotence, and by default asks for no acknowledgment.
	"kafka-go":   {defaultProducer: {}, serialProducer: inOrder.fewRetries()},
	nativeClient: {defaultProducer: exactlyOnce},
	releasedCLI:  {defaultProducer: exactlyOnce},
}

func isNative(client string) bool { return client == nativeClient || client == releasedCLI }

func kafkaClients() []string { return slices.DeleteFunc(slices.Sorted(maps.Keys(promises)), isNative) }
