package main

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

// promises has the producers of each client.
var promises = map[string]map[string]promise{
	"java":         {defaultProducer: exactlyOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder},
	"confluent":    {defaultProducer: atLeastOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder},
	"kafka-python": {defaultProducer: exactlyOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder},
	"franz-go":     {defaultProducer: exactlyOnce, idempotentProducer: exactlyOnce, serialProducer: inOrder},
	"kafkajs": {defaultProducer: atLeastOnce.fewRetries(), idempotentProducer: exactlyOnce.fewRetries(),
		serialProducer: inOrder.fewRetries()},
	"sarama": {defaultProducer: atLeastOnce.fewRetries(), idempotentProducer: exactlyOnce.fewRetries(),
		serialProducer: inOrder.fewRetries()},
	// kafka-go has no idempotence, and by default asks for no acknowledgment.
	"kafka-go": {defaultProducer: {}, serialProducer: inOrder.fewRetries()},
}
