package appexec

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tapedeck/tapedeck/client"
)

// createAttempts gives a new cluster time on an overloaded machine, where an attempt times out after ten seconds.
const createAttempts = 6

func (r *run) createResources(ctx context.Context, c Cluster) error {
	for _, topic := range r.Topics {
		if err := retryCreate(ctx, func() error { return c.CreateTopic(ctx, topic) }); err != nil {
			return fmt.Errorf("--topic %q: %w", topic.Name, err)
		}
	}
	for _, subscription := range r.Subscriptions {
		if err := retryCreate(ctx, func() error { return c.CreateSubscription(ctx, subscription) }); err != nil {
			return fmt.Errorf("--subscription %q of topic %q: %w", subscription.Name, subscription.Topic, err)
		}
	}
	return nil
}

// retryCreate repeats a creation that got no answer in time.
func retryCreate(ctx context.Context, create func() error) error {
	for attempt := 1; ; attempt++ {
		err := create()
		code := codeOf(err)
		if attempt > 1 && code == codes.AlreadyExists {
			return nil // an earlier attempt has taken effect
		}
		isTemporary := code == codes.DeadlineExceeded || code == codes.Unavailable
		if !isTemporary || attempt == createAttempts || ctx.Err() != nil {
			return err
		}
	}
}

// codeOf returns the code of an error of the native client or of the Pub/Sub API. Both use gRPC's numbers.
func codeOf(err error) codes.Code {
	if failure, isNative := errors.AsType[*client.Error](err); isNative {
		return codes.Code(failure.Code)
	}
	return status.Code(err)
}
