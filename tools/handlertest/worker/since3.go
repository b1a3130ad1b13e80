package main

import (
	"context"

	"github.com/tapedeck/tapedeck/client"
)

func init() {
	options = append(options, func(*settings) client.SubscriberOption {
		return client.WithContinueOnError(func(error) {})
	})
	runBatch = func(ctx context.Context, s *client.Subscriber, w *worker) error {
		const size = 3
		return s.RunBatch(ctx, size, func(ctx context.Context, ms []*client.Message) error { return w.handle(ctx, ms...) })
	}
}
