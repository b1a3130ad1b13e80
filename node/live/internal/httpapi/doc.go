// Package httpapi serves a node's listener: the RPC protocols, JSON routes, adapters, probes and the
// console. A request passes the checks of TLS, browser origin, cluster ID, authentication and the
// connection limit, in that order, before it takes any memory for its body.
package httpapi
