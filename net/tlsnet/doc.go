// Package tlsnet secures the connections of nodes and clients with crypto/tls.
//
// A node certificate has exactly one URI of the form tapedeck://node/ID among its subject
// alternative names, and is valid for servers and clients. Any certificate without a tapedeck URI
// is a client certificate, whose common name is the principal. An optional public certificate identifies
// a node to clients only, and gives no identity within the cluster.
//
// A node must:
//  1. call Load, and run Watch until it stops;
//  2. serve the listener returned by Listen with HTTP/1.1 and unencrypted HTTP/2, because TLS ends
//     below net/http, and call ConnContext from the server's hook;
//  3. refuse requests whose identity is not Encrypted, unless plaintext is allowed;
//  4. reach other nodes through DialPeer.
//
// Invariants:
//   - an Identity names a node or a principal only if the CA bundle verified it, and never both;
//   - certificate, key and CA bundle are replaced together, and only by a consistent set;
//   - Watch closes a connection once the other side's certificate no longer verifies.
package tlsnet
