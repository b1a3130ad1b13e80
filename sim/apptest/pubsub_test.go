package apptest_test

import (
	"fmt"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestPubsubClientSurvivesACrash(t *testing.T) {
	const topic, subscription, count = "projects/shop/topics/orders", "projects/shop/subscriptions/billing", 20
	options := apptest.Options{Pubsub: true, Auth: true, Timeout: 5 * time.Minute}
	apptest.Run(t, options, func(t *testing.T, c *apptest.Cluster) {
		ctx, conn := c.Context(), must(apptest.DialPubsub(c.Context(), c.ClientConfig()))
		publisher, subscriber := pubsubpb.NewPublisherClient(conn), pubsubpb.NewSubscriberClient(conn)
		must(publisher.CreateTopic(ctx, &pubsubpb.Topic{Name: topic}))
		must(subscriber.CreateSubscription(ctx, &pubsubpb.Subscription{Name: subscription, Topic: topic}))
		for i := range count {
			must(publisher.Publish(ctx, &pubsubpb.PublishRequest{Topic: topic,
				Messages: []*pubsubpb.PubsubMessage{{Data: fmt.Append(nil, i)}}}))
		}

		must(subscriber.CreateSnapshot(ctx,
			&pubsubpb.CreateSnapshotRequest{Name: "projects/shop/snapshots/start", Subscription: subscription}))

		c.Crash("n2")
		acked := map[string]bool{}
		for len(acked) < count && ctx.Err() == nil {
			pulled, _ := subscriber.Pull(ctx, &pubsubpb.PullRequest{Subscription: subscription, MaxMessages: 5})
			for _, m := range pulled.GetReceivedMessages() {
				ack := &pubsubpb.AcknowledgeRequest{Subscription: subscription, AckIds: []string{m.GetAckId()}}
				if _, err := subscriber.Acknowledge(ctx, ack); err == nil {
					acked[string(m.GetMessage().GetData())] = true
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		c.AwaitAcked("shop.orders/shop.billing")
		c.AwaitAcked(subscription)
		c.AwaitAcked(topic + "/billing")
	})
}
