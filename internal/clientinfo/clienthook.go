package clientinfo

import (
	"context"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// This file lets this module's tools observe the Go client's calls on any transport, and gives sqlstore and outbox
// what they need of the client, without adding to its API.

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

// PartialHandler gets a []*client.Message of one partition, and acks or nacks the first ones. The others are passed to
// a later call and use no attempt. That call waits for the delay, while other partitions go on. An error is
// reported as in Run, and nacks nothing.
type PartialHandler = func(ctx context.Context, messages any) (delay time.Duration, err error)

// Settlement is what a handler has asked for by Ack, Nack or Reject.
type Settlement struct {
	IsAcked, IsNacked bool
	Delay             time.Duration
	Detail            call.NackDetail
}

// Package client sets these functions at initialization.
var (
	// RunPartial is RunBatch of a *client.Subscriber with a PartialHandler.
	RunPartial func(ctx context.Context, subscriber any, maxMessages int, f PartialHandler) error
	// Intercept returns a copy of a *client.Message whose Ack, Nack and Reject are only recorded, and a function
	// that returns the record.
	Intercept func(ctx context.Context, message any) (intercepted any, result func() Settlement)
	// Settle passes a recorded call on to a *client.Message.
	Settle func(message any, s Settlement)
	// EncodeMessage validates a *client.Message for any topic, and returns it in the form in which it is published.
	EncodeMessage func(message any) (batch.Message, error)
	// Send makes one attempt of a call with a *client.Client.
	Send func(ctx context.Context, client any, s session.Send) (call.ClientResult, *model.Error)
	// PublicError converts an error of Send to a *client.Error.
	PublicError func(*model.Error) error
)
