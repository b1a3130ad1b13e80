package client

import (
	"context"
	"sync/atomic"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/session"
)

// This file implements the functions of package clientinfo that sqlstore and outbox use.

func init() {
	clientinfo.RunPartial = func(ctx context.Context, s any, maxMessages int, f clientinfo.PartialHandler) error {
		return s.(*Subscriber).runPartial(ctx, maxMessages, f)
	}
	clientinfo.Intercept = func(ctx context.Context, m any) (any, func() clientinfo.Settlement) {
		i := m.(*Message).intercept(ctx)
		return &i.out.m, i.result
	}
	clientinfo.Settle = func(m any, s clientinfo.Settlement) { m.(*Message).settle(s) }
	clientinfo.EncodeMessage = func(m any) (batch.Message, error) { return m.(*Message).encodeForAnyTopic() }
	clientinfo.Send = func(ctx context.Context, c any, s session.Send) (call.ClientResult, *model.Error) {
		return c.(*Client).carry(ctx, s)
	}
	clientinfo.PublicError = func(err *model.Error) error { return fromModel(err, false) }
}

// interception is a copy of a message that records the first Ack, Nack or Reject instead of sending it.
type interception struct {
	original *Message
	out      handedOut
	scope    callScope
	first    atomic.Pointer[clientinfo.Settlement]
}

func (m *Message) intercept(ctx context.Context) *interception {
	i := &interception{original: m}
	i.scope = callScope{ctx: ctx, interception: i}
	i.out.m = *m
	i.out.bind(&i.scope, nil, 0)
	return i
}

func (i *interception) record(s clientinfo.Settlement) { i.first.CompareAndSwap(nil, &s) }

func (i *interception) result() clientinfo.Settlement {
	if s := i.first.Load(); s != nil {
		return *s
	}
	return clientinfo.Settlement{}
}

func (m *Message) settle(s clientinfo.Settlement) {
	switch {
	case s.IsAcked:
		m.Ack()
	case s.IsNacked && m.from != nil:
		m.from.nack(s.Delay, s.Detail)
	}
}

func (m *Message) encodeForAnyTopic() (batch.Message, error) {
	if err := m.check("message"); err != nil {
		return batch.Message{}, err
	}
	encoded := m.encode()
	if err := encoded.Check("message", model.MaxLargeMessageBytes); err != nil {
		return batch.Message{}, fromModel(err, false)
	}
	return encoded, nil
}
