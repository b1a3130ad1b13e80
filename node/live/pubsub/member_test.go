package pubsub

import (
	"errors"
	"io"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
)

func TestMembers(t *testing.T) {
	t.Parallel()
	_, client := startCluster(t, 1)
	for name, test := range map[string]func(queue){
		"nack": testKeyStaysAfterANack, "stale": testStaleAck, "late": testLateAck,
		"reconnect": testReconnectWithClientID, "streams": testStreamsOfOneClient,
		"unread": testUnreadMessageStaysLeased, "stub": testUnextendedMessageExpires,
		"node":   testNodeGetsOneMessagePerKeyWithExactlyOnce,
		"window": testStreamWaitsUntilALibraryHasRead,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			isOrdered := name != "streams" && name != "window"
			test(newQueue(t, client, name,
				&pubsubpb.Subscription{EnableMessageOrdering: isOrdered, EnableExactlyOnceDelivery: name == "node"}))
		})
	}
}

func testKeyStaysAfterANack(q queue) {
	q.publish("a b c")
	ids := q.expect(q.pull(3), "a b c")
	q.ok(q.modify(0, ids[0]))
	q.ok(q.ack(ids[1]))
	q.ok(q.modify(600, ids[2]))
	q.expectNone()
	q.ok(q.modify(0, ids[2]))
	q.expect(q.pull(3), "a b c")
}

// expectNone pulls for longer than the backoff of a nack.
func (q queue) expectNone() {
	q.Helper()
	for range 5 {
		q.expect(q.pull(0), "")
	}
}

func testStaleAck(q queue) {
	q.publish("a b c")
	old := q.expect(q.pull(3), "a b c")
	q.ok(q.modify(0, old...))
	ids := q.expect(q.pull(3), "a b c")
	q.ok(q.ack(old[1:]...))
	q.ok(q.ack(ids[0]))
	q.ok(q.modify(0, ids[1:]...))
	q.expect(q.pull(1), "b")
}

func testLateAck(q queue) {
	q.publish("a")
	ids := q.expect(q.pull(1), "a")
	q.ok(q.modify(0, ids...))
	q.ok(q.ack(ids...))
	q.publish("b")
	q.expect(q.pull(2), "b")
}

func (s queueStream) end() {
	s.q.Helper()
	s.q.ok(nil, s.CloseSend())
	if _, err := s.Recv(); !errors.Is(err, io.EOF) {
		s.q.Fatalf("the stream ended with %v", err)
	}
}

func testReconnectWithClientID(q queue) {
	q.publish("a b c")
	s := q.stream(&streamRequest{ClientId: "one", MaxOutstandingMessages: 2})
	ids := s.expect("a b")
	s.end()
	q.ok(q.client.Publish(q.Context(), &pubsubpb.PublishRequest{Topic: q.sub.GetTopic(),
		Messages: []*pubsubpb.PubsubMessage{{Data: []byte("x"), OrderingKey: "k2"}, {Data: []byte("y"), OrderingKey: "k2"}}}))
	// The client has room for one message. It is not c, because b may have been lost with the first stream.
	s = q.stream(&streamRequest{ClientId: "one", MaxOutstandingMessages: 2, AckIds: ids[:1]})
	s.expect("x")
	q.ok(q.ack(ids[1]))
	res, err := s.Recv()
	if q.ok(res, err); len(res.GetReceivedMessages()) != 1 {
		q.Errorf("received %v; want c or y", res)
	}
}

// Go's library opens several streams with one client_id, and each has its own flow control.
func testStreamsOfOneClient(q queue) {
	q.publish("a b")
	older := q.stream(&streamRequest{ClientId: "one", MaxOutstandingMessages: 2})
	ids := older.expect("a b")
	q.ok(q.ack(ids...))
	newer := q.stream(&streamRequest{ClientId: "one", MaxOutstandingMessages: 2})
	newer.send(&streamRequest{}).expect("")
	q.publish("c c c c c c")
	newer.expect("c c")
	older.expect("c c")
}
