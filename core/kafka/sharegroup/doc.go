// Package sharegroup translates between a Kafka share consumer and a shared subscription. The Kafka listener and the
// simulator both use it.
//
// Kafka's requests name records only by offset. A Consumer remembers the lease behind each record that it has
// handed out, and turns acknowledgements into calls:
//
//	acquired --accept--> Ack           acquired --release--> Nack
//	acquired --renew---> ExtendLease   acquired --reject---> Nack with Reject
//	acquired --gap-----> Nack of an unsent message, which uses no attempt
//
// The caller makes the calls, and serializes its use of a Consumer.
//
// # Invariants
//
//   - Every acquired offset has a record in its response, and ranges ascend. Clients would report others as gaps.
//   - An accept is confirmed only if the coordinator has applied it while the lease lasted.
//   - A partition's acknowledgements have no effect if one of them names a record that the consumer does not hold.
//   - With key order, only the client ends a lock early.
//   - Nothing here is durable. If a Consumer is lost, its leases expire.
package sharegroup
