// Package kafkaapi serves the Kafka protocol by translating it into core/call requests.
// docs/reference/kafka.md lists the differences from Kafka; core/kafka maps records and errors.
//
// To add an API, write a handler and add a line to the table in apis.go. A handler:
//  1. reads and changes the cluster only through submit, which applies the caller's permissions and quotas;
//  2. may block until request.ctx ends, and passes a wait to submit for a call that blocks;
//  3. sets error codes through request.code or request.fail, which count them.
//
// Invariants:
//   - The package keeps no durable state, so any node can serve any request.
//   - A connection's responses are written in the order of its requests. Only Produce requests overlap.
//   - A request is not started, and not tried again, once its client has closed the connection, unless acks is 0.
//     Only on Linux does the node notice a close before it has read the requests that precede it.
//   - Before authentication, only ApiVersions and the SASL requests are decoded.
//   - A request is charged to its client as its body arrives, and until its response is encoded. The response is
//     then charged until it is written. The requests that need no authentication have their own budget.
//   - A Fetch waits at most slowReadAfter for one partition's read. A slower one goes on in the connection's slowReads.
//   - A batch is decompressed only after its permission and quota are checked, and its memory is reserved.
package kafkaapi
