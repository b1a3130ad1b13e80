package client

// The code in identity*.go keeps a client's requests within one cluster.
//
// A [Cluster] holds what the client knows about its cluster, and an [Endpoint]
// guards one address. There are two checks:
//
//  1. Before the first request on a connection, the client asks the node for its
//     identity.
//  2. Every request carries the cluster id, and the node rejects a mismatch. This
//     also covers proxies that route one connection to several nodes.
//
// Requests also carry the last recovery that the client has seen; see [model.RecoveryHeader].
//
// Invariants:
//   - Only the configuration or a configured address decides which cluster is
//     meant, never an address that a response named.
//   - Once decided, the cluster does not change.
//   - A request that fails with an [*Error] had no effect.
