// Package clientlib has the logic of the consumers that both the fault run and the progress run simulate: the Go
// client's handlers, Google's Pub/Sub subscriber, and a Kafka share consumer.
//
// It decides which message starts next, and which requests name it. The caller owns the clock, the network and the
// application: it sends the requests, draws how long a handler takes and whether it fails, and checks the outcome.
package clientlib
