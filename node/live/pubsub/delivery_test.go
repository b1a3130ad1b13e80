package pubsub

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// queue is a topic with one subscription.
type queue struct {
	*testing.T
	client testClient
	sub    *pubsubpb.Subscription
}

func newQueue(t *testing.T, client testClient, id string, sub *pubsubpb.Subscription) queue {
	t.Helper()
	q := queue{t, client, sub}
	sub.Name, sub.Topic, sub.AckDeadlineSeconds = "projects/shop/subscriptions/"+id, "projects/shop/topics/"+id, 600
	q.ok(client.CreateTopic(t.Context(), &pubsubpb.Topic{Name: sub.GetTopic()}))
	q.ok(client.CreateSubscription(t.Context(), sub))
	return q
}

func (q queue) ok(_ any, err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

// publish sends one message per word, all with one ordering key.
func (q queue) publish(words string) {
	q.Helper()
	req := &pubsubpb.PublishRequest{Topic: q.sub.GetTopic()}
	for word := range strings.FieldsSeq(words) {
		req.Messages = append(req.Messages, &pubsubpb.PubsubMessage{Data: []byte(word), OrderingKey: "k"})
	}
	q.ok(q.client.Publish(q.Context(), req))
}

func (q queue) expect(messages []*pubsubpb.ReceivedMessage, words string) (ids []string) {
	q.Helper()
	var got []string
	for _, m := range messages {
		got, ids = append(got, string(m.GetMessage().GetData())), append(ids, m.GetAckId())
	}
	if strings.Join(got, " ") != words {
		q.Fatalf("received %q; want %q", got, words)
	}
	return ids
}

// pull waits for up to n messages. If n is 0, it asks for one without waiting.
func (q queue) pull(n int) []*pubsubpb.ReceivedMessage {
	q.Helper()
	res, err := q.client.Pull(q.Context(), &pubsubpb.PullRequest{Subscription: q.sub.GetName(),
		MaxMessages: int32(max(n, 1)), ReturnImmediately: n == 0}) //nolint:staticcheck // Clients still send it.
	q.ok(res, err)
	return res.GetReceivedMessages()
}

func (q queue) ack(ids ...string) (any, error) {
	return q.client.Acknowledge(q.Context(), &pubsubpb.AcknowledgeRequest{Subscription: q.sub.GetName(), AckIds: ids})
}

func (q queue) modify(seconds int32, ids ...string) (any, error) {
	return q.client.ModifyAckDeadline(q.Context(),
		&pubsubpb.ModifyAckDeadlineRequest{Subscription: q.sub.GetName(), AckIds: ids, AckDeadlineSeconds: seconds})
}

type streamRequest = pubsubpb.StreamingPullRequest

type queueStream struct {
	pubsubpb.Subscriber_StreamingPullClient
	q queue
}

func (q queue) stream(first *streamRequest) queueStream {
	q.Helper()
	ctx, cancel := context.WithTimeout(q.Context(), time.Minute)
	q.Cleanup(cancel)
	stream, err := q.client.StreamingPull(ctx)
	q.ok(stream, err)
	first.Subscription, first.StreamAckDeadlineSeconds, first.ProtocolVersion = q.sub.GetName(), 600, 1
	return queueStream{stream, q}.send(first)
}

func (s queueStream) send(req *streamRequest) queueStream {
	s.q.Helper()
	s.q.ok(nil, s.Send(req))
	return s
}

func (s queueStream) expect(words string) []string {
	s.q.Helper()
	res, err := s.Recv()
	s.q.ok(res, err)
	p := res.GetSubscriptionProperties()
	if p == nil || p.GetMessageOrderingEnabled() != s.q.sub.GetEnableMessageOrdering() {
		s.q.Errorf("subscription_properties is %v", p)
	}
	return s.q.expect(res.GetReceivedMessages(), words)
}

func TestDelivery(t *testing.T) {
	t.Parallel()
	_, client := startCluster(t, 1)
	for name, test := range map[string]func(queue){
		"order": testKeyOrder, "reconnect": testReconnect, "deadline": testStreamDeadline, "foreign": testForeignAckIDs,
		"invalid": testInvalidStreamRequests, "letters": testDeadLetters,
		"messages": func(q queue) { testFlowControl(q, &streamRequest{MaxOutstandingMessages: 2}) },
		"bytes":    func(q queue) { testFlowControl(q, &streamRequest{MaxOutstandingBytes: 30}) }, // 20 per message
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newQueue(t, client, name, &pubsubpb.Subscription{EnableMessageOrdering: true}))
		})
	}
}

func testKeyOrder(q queue) {
	q.publish("a b c")
	ids := q.expect(q.pull(2), "a b")
	q.expect(q.pull(0), "") // the pooled member does not inherit the key
	q.ok(q.ack(ids[1]))
	q.ok(q.modify(0, ids[0]))
	ids = q.expect(q.pull(2), "a b")
	q.ok(q.ack(ids[1]))
	q.ok(q.ack(ids[0]))
	q.expect(q.pull(3), "c")
}

func testFlowControl(q queue, limits *streamRequest) {
	q.publish("a b c d e")
	s := q.stream(limits)
	ids := s.expect("a b")
	s.send(&streamRequest{}).expect("") // a keepalive
	later := s.send(&streamRequest{AckIds: ids[:1]}).expect("c")
	s.send(&streamRequest{ModifyDeadlineAckIds: ids[1:], ModifyDeadlineSeconds: []int32{0}}).expect("b")
	s.send(&streamRequest{AckIds: later}).expect("c")
}

func testReconnect(q queue) {
	q.publish("a b")
	s := q.stream(&streamRequest{MaxOutstandingMessages: 1})
	ids := s.expect("a")
	q.ok(nil, s.CloseSend())
	if _, err := s.Recv(); !errors.Is(err, io.EOF) {
		q.Fatalf("the stream ended with %v", err)
	}
	q.expect(q.pull(0), "")
	q.stream(&streamRequest{AckIds: ids}).expect("b")
}

func testStreamDeadline(q queue) {
	s := q.stream(&streamRequest{})
	s.send(&streamRequest{StreamAckDeadlineSeconds: 1}).expect("")
	q.publish("a")
	s.expect("a")
	s.expect("a")
}

func testForeignAckIDs(q queue) {
	q.publish("a")
	old := q.expect(q.pull(1), "a")
	_, err := newQueue(q.T, q.client, "other", &pubsubpb.Subscription{}).ack(old...)
	wantError(q.T, err, codes.InvalidArgument, "is not an ack ID of")

	q.ok(q.client.DeleteSubscription(q.Context(), &pubsubpb.DeleteSubscriptionRequest{Subscription: q.sub.GetName()}))
	q.ok(q.client.DeleteTopic(q.Context(), &pubsubpb.DeleteTopicRequest{Topic: q.sub.GetTopic()}))
	q = newQueue(q.T, q.client, "foreign", q.sub)
	q.publish("b") // at the same offset
	ids := q.expect(q.pull(1), "b")
	q.ok(q.ack(old...))
	_, err = q.ack(ids[0], "damaged")
	wantError(q.T, err, codes.InvalidArgument, "damaged")
	_, err = q.modify(-1, ids...)
	wantError(q.T, err, codes.InvalidArgument, "ack_deadline_seconds")
	q.ok(q.modify(0, ids...))
	q.expect(q.pull(1), "b")
	q.ok(q.modify(0, ids...)) // an outdated ID
}

func testInvalidStreamRequests(q queue) {
	for field, req := range map[string]*streamRequest{
		"ack_ids":                     {AckIds: []string{""}},
		"modify_deadline_seconds":     {ModifyDeadlineAckIds: []string{""}},
		"stream_ack_deadline_seconds": {StreamAckDeadlineSeconds: 601},
		"max_outstanding_bytes":       {MaxOutstandingBytes: 1},
		"subscription":                {Subscription: "other"},
	} {
		_, err := q.stream(&streamRequest{}).send(req).Recv()
		wantError(q.T, err, codes.InvalidArgument, field)
	}
}

func testDeadLetters(dead queue) {
	q := newQueue(dead.T, dead.client, "Source~1", &pubsubpb.Subscription{
		DeadLetterPolicy: &pubsubpb.DeadLetterPolicy{DeadLetterTopic: dead.sub.GetTopic(), MaxDeliveryAttempts: 5}})
	q.publish("a")
	var published time.Time
	for failed := range int32(5) {
		got := q.pull(1)
		q.ok(q.modify(0, q.expect(got, "a")...))
		if published = got[0].GetMessage().GetPublishTime().AsTime(); got[0].GetDeliveryAttempt() != failed+1 {
			q.Errorf("delivery_attempt is %d after %d nacks", got[0].GetDeliveryAttempt(), failed)
		}
	}
	got := dead.pull(1)
	if dead.expect(got, "a"); got[0].GetDeliveryAttempt() != 0 {
		q.Error("delivery_attempt is set without a dead-letter policy")
	}
	for name, want := range map[string]string{"DeliveryCount": "5", "Subscription": "Source~1",
		"SubscriptionProject": "shop", "TopicPublishTime": published.Format("2006-01-02T15:04:05.000") + "+00:00"} {
		if value := got[0].GetMessage().GetAttributes()["CloudPubSubDeadLetterSource"+name]; value != want {
			q.Errorf("%s is %q; want %q", name, value, want)
		}
	}
}

func TestAckIDsWorkOnAnotherNodeAfterARestart(t *testing.T) {
	t.Parallel()
	cluster, client := startCluster(t, 3)
	q := newQueue(t, client, "orders", &pubsubpb.Subscription{EnableMessageOrdering: true})
	q.publish("a b")
	ids := q.stream(&streamRequest{MaxOutstandingMessages: 1}).expect("a")
	for _, node := range []string{"n1", "n2", "n3"} {
		q.ok(nil, cluster.Kill(node))
	}
	q.ok(nil, cluster.Restart("n1", "n2", "n3"))
	q.client = dial(t, cluster.Addresses()[1])
	_, err := q.ack(ids...)
	for start := time.Now(); status.Code(err) == codes.Unavailable && time.Since(start) < time.Minute; {
		_, err = q.ack(ids...)
	}
	q.ok(nil, err)
	q.stream(&streamRequest{}).expect("b")
}
