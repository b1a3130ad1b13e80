package pubsub_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/sim/apptest"
)

const fairTopic, fairSubscription = "projects/shop/topics/orders", "projects/shop/subscriptions/billing"

// fairQueue is a subscription in virtual time.
type fairQueue struct {
	*testing.T
	pubsubpb.SubscriberClient
	publisher pubsubpb.PublisherClient
	ctx       context.Context
}

func withFairQueue(t *testing.T, ordered bool, test func(fairQueue)) {
	apptest.Run(t, apptest.Options{Pubsub: true}, func(t *testing.T, c *apptest.Cluster) {
		conn, err := apptest.DialPubsub(c.Context(), c.ClientConfig())
		q := fairQueue{t, pubsubpb.NewSubscriberClient(conn), pubsubpb.NewPublisherClient(conn), c.Context()}
		q.ok(conn, err)
		q.ok(q.publisher.CreateTopic(q.ctx, &pubsubpb.Topic{Name: fairTopic}))
		q.ok(q.CreateSubscription(q.ctx,
			&pubsubpb.Subscription{Name: fairSubscription, Topic: fairTopic, EnableMessageOrdering: ordered}))
		test(q)
	})
}

func (q fairQueue) ok(_ any, err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

// publish sends n messages, whose data are their numbers.
func (q fairQueue) publish(n int, key func(int) string) {
	req := &pubsubpb.PublishRequest{Topic: fairTopic}
	for i := range n {
		req.Messages = append(req.Messages, &pubsubpb.PubsubMessage{Data: fmt.Append(nil, i), OrderingKey: key(i)})
	}
	q.ok(q.publisher.Publish(q.ctx, req))
}

func TestFailingMessageStarvesNoOthers(t *testing.T) { withFairQueue(t, false, testFailingMessage) }

func testFailingMessage(q fairQueue) {
	q.publish(11, func(int) string { return "one partition" })
	good, bad := 0, 0
	for good < 10 && bad < 60 {
		res, err := q.Pull(q.ctx, &pubsubpb.PullRequest{Subscription: fairSubscription, MaxMessages: 1})
		q.ok(res, err)
		for _, m := range res.GetReceivedMessages() {
			ids := []string{m.GetAckId()}
			if string(m.GetMessage().GetData()) == "0" {
				bad++
				q.ok(q.ModifyAckDeadline(q.ctx, &pubsubpb.ModifyAckDeadlineRequest{Subscription: fairSubscription, AckIds: ids}))
			} else {
				good++
				q.ok(q.Acknowledge(q.ctx, &pubsubpb.AcknowledgeRequest{Subscription: fairSubscription, AckIds: ids}))
			}
		}
		<-time.After(10 * time.Millisecond) // the nacked message is due again
	}
	if good < 10 || bad < 5 || bad > 12 {
		q.Errorf("%d good messages and %d deliveries of the bad one", good, bad)
	}
}

func TestOtherKeysPassASlowKeysBacklog(t *testing.T) { withFairQueue(t, true, testSlowKey) }

func testSlowKey(q fairQueue) {
	const backlog, others, room = 600, 20, 100
	q.publish(backlog, func(int) string { return "slow" })
	stream, err := q.StreamingPull(q.ctx)
	q.ok(stream, err)
	q.ok(nil, stream.Send(&pubsubpb.StreamingPullRequest{Subscription: fairSubscription, StreamAckDeadlineSeconds: 600,
		MaxOutstandingMessages: room}))

	slow, other := make(chan *pubsubpb.ReceivedMessage, backlog), make(chan *pubsubpb.ReceivedMessage, others)
	go func() {
		for res, err := stream.Recv(); err == nil; res, err = stream.Recv() {
			for _, m := range res.GetReceivedMessages() {
				if m.GetMessage().GetOrderingKey() == "slow" {
					slow <- m
				} else {
					other <- m
				}
			}
		}
	}()
	for handled, arrived := 0, 0; arrived < others; {
		var m *pubsubpb.ReceivedMessage
		if len(other) > 0 {
			m, arrived = <-other, arrived+1
		} else {
			if m = <-slow; string(m.GetMessage().GetData()) != fmt.Sprint(handled) || handled == room/2 {
				q.Fatalf("%d other keys arrived before message %d of the slow key, which is %v", arrived, handled, m)
			}
			if handled++; handled == 1 { // the stream is full
				q.publish(others, func(i int) string { return fmt.Sprint(i) })
			}
			<-time.After(100 * time.Millisecond) // virtual time
		}
		q.ok(nil, stream.Send(&pubsubpb.StreamingPullRequest{AckIds: []string{m.GetAckId()}}))
	}
}
