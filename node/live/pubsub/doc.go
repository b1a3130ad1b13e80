// Package pubsub serves the Google Cloud Pub/Sub API (google.pubsub.v1) by translating it into
// core/call requests. docs/reference/pubsub.md lists the differences from Google's service.
//
// Invariants:
//   - The package keeps no durable state, so any node can serve any request.
//   - Every successful response follows a call made as the request's principal.
//   - A field that is set and not supported fails the request with Unimplemented; see onlyFields.
//
// Behavior that the manual leaves out, because Google's libraries handle it or few callers can notice it:
//   - A message ID is the partition number plus one, followed by the offset in 14 digits.
//   - An ack that exceeds the subscription's limit on acked ranges gets Unavailable. A stream retries it for 10 s.
//   - A closed stream with a client_id keeps its place for 10 s, or while it has leases. Its messages count toward the
//     flow control of the next stream with that ID, which gets more of their keys only once they are settled.
//   - max_outstanding_bytes counts stored, uncompressed sizes. A failover can forget earlier deliveries.
//   - With exactly-once delivery, a repeated ack is confirmed again until 4,096 later leases have ended without an
//     ack. For the Go, Python and Node.js libraries, an error lists about 80 IDs, and its code applies to the rest.
//   - A stream ends with NotFound within about 10 s of its subscription's deletion, and with PermissionDenied when a
//     rule is revoked. When its token ends, it gets Unavailable, so that the client reconnects with a current one.
//   - Two requests that replace a resource's labels at the same time can leave labels of both.
//   - A REST body of up to 64 KiB may use relaxed JSON, such as single quotes and trailing commas.
//   - A response has at most 1,000 messages, or 2,500 on a stream, and about 3 MiB or one larger message. An idle
//     Pull returns after 10 s. A page of a list has 100 entries by default, and at most 1,000.
//   - A malformed ack ID fails the whole request. With exactly-once delivery, the error has
//     PERMANENT_FAILURE_INVALID_ACK_ID, TRANSIENT_FAILURE_UNORDERED_ACK_ID or TRANSIENT_FAILURE_OTHER for each ID.
//   - After a failover, leased messages stay leased for at least the subscription's ack deadline.
//   - Clients see a native subscription's settings, even outside Google's ranges. Changing its Pub/Sub name ends
//     their streams with NotFound. The ttl of an expiration_policy can be as short as a second.
//   - An empty push_config keeps a natively set secret, concurrency and format for the next endpoint.
//   - A push with metadata in HTTP headers omits the attributes tapedeck.kafka.1 and so on, and a key above 32 KiB.
package pubsub
