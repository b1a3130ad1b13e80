package clientinfo

import (
	"context"

	"connectrpc.com/connect/v2"
)

// This file lets this module's tools observe the Go client's calls on any transport,
// without adding to the client's API.

// TransportWrapper returns a transport that makes its calls through the given one.
type TransportWrapper = func(connect.Transport) connect.Transport

// WrapTransports makes a *client.Config pass every attempt of a call through wrap.
// Package client sets it at initialization.
var WrapTransports func(config any, wrap TransportWrapper)

// HandlerCall is a call of a handler that is about to begin.
type HandlerCall struct {
	Subscription, Member string
	// Messages has more than one for a batch.
	Messages []HandledMessage
}

// HandledMessage is a message of a HandlerCall.
type HandledMessage struct {
	Partition uint32
	Offset    uint64
	Key       string
	// KeepsOrder says that the subscription keeps it in order with the other messages of its key.
	KeepsOrder bool
}

// HandlerObserver runs before each call of a handler, with the handler's context. It may block to delay the call. The
// function that it returns is told when a message is acked or nacked, and must not block.
type HandlerObserver = func(context.Context, HandlerCall) (settled func(index int, isAcked bool))

// ObserveHandlers sets the observer of a *client.Config. Package client sets it at initialization.
var ObserveHandlers func(config any, observe HandlerObserver)
