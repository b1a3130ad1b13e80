// Package clienthook lets this module's tools observe the Go client's calls on any transport,
// without adding to the client's API.
package clienthook

import "connectrpc.com/connect/v2"

// Wrapper returns a transport that makes its calls through the given one.
type Wrapper = func(connect.Transport) connect.Transport

// WrapTransports makes a *client.Config pass every attempt of a call through wrap.
// Package client sets it at initialization.
var WrapTransports func(config any, wrap Wrapper)
