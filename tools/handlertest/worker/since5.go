package main

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/client"
)

func init() {
	options = append(options, func(s *settings) client.SubscriberOption {
		return client.WithMaxExtension(time.Duration(s.MaxExtensionMs) * time.Millisecond)
	})
	messageContext = func(_ context.Context, m *client.Message) context.Context { return m.Context() }
	// An outage can leave the last acks unconfirmed. Their messages then come again, which the test allows.
	shutdown = func(s *client.Subscriber, _ func()) { _ = s.Shutdown(context.Background()) }
}
