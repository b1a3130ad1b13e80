//go:build integration

package pubsubtest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// exactlyOnceMessages is more ack IDs than a shortened error lists.
const exactlyOnceMessages = 120

// testExactlyOnce runs a client that receives all messages of "billing" without acking them, seeks back, and receives
// them again. It then acks both deliveries of each at once, and prints "old" or "new" for every confirmed ack.
func testExactlyOnce(t *testing.T, run func(n *node) string) {
	n := startDev(t)
	c := googleClient(t, n)
	orders := createTopic(t, c, "orders")
	billing := subscription("billing", "orders")
	billing.EnableExactlyOnceDelivery = true
	createSubscription(t, c, billing)
	var messages []*pubsub.Message
	for i := range exactlyOnceMessages {
		messages = append(messages, &pubsub.Message{Data: fmt.Append(nil, i)})
	}
	publish(t, orders, messages...)
	out := run(n)
	if old, current := strings.Count(out, "old"), strings.Count(out, "new"); old != 0 || current != exactlyOnceMessages {
		t.Errorf("%d outdated and %d current acks were confirmed; want 0 and %d", old, current, exactlyOnceMessages)
	}
	awaitAcknowledged(t, nativeClient(t, n))
}

func goExactlyOnce(t *testing.T, c *pubsub.Client) string {
	ctx := stepContext(t)
	next := receive(t, c.Subscriber("billing"), 0, func(*pubsub.Message) {})
	var old []*pubsub.Message
	for range exactlyOnceMessages {
		old = append(old, next())
	}
	_, err := c.SubscriptionAdminClient.Seek(ctx, &pubsubpb.SeekRequest{Subscription: subscriptionName("billing"),
		Target: &pubsubpb.SeekRequest_Time{Time: timestamppb.New(time.Unix(1, 0))}})
	check(t, err)
	var current []*pubsub.Message
	for range exactlyOnceMessages {
		current = append(current, next())
	}
	results := map[*pubsub.AckResult]string{}
	for i := range old {
		results[old[i].AckWithResult()] = "old"
		results[current[i].AckWithResult()] = "new"
	}
	return confirmed(ctx, results)
}

func confirmed(ctx context.Context, results map[*pubsub.AckResult]string) string {
	var out strings.Builder
	for result, name := range results {
		if _, err := result.Get(ctx); err == nil {
			fmt.Fprintln(&out, name)
		}
	}
	return out.String()
}
