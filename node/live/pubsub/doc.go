// Package pubsub serves the Google Cloud Pub/Sub API (google.pubsub.v1) by translating it into
// core/call requests. docs/reference/pubsub.md lists the differences from Google's service.
//
// Invariants:
//   - The package keeps no durable state, so any node can serve any request.
//   - Every successful response follows a call made as the request's principal.
//   - A field that is set and not supported fails the request with Unimplemented; see onlyFields.
package pubsub
