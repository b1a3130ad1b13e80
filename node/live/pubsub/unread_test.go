package pubsub

import (
	"slices"
	"strings"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/metadata"
)

const nodeLibrary = "grpc-node-js/1.14.0"

// streamAs opens a stream with a library's header.
func (q queue) streamAs(header string, leaseSeconds int32) queueStream {
	q.Helper()
	stream, err := q.client.StreamingPull(metadata.AppendToOutgoingContext(q.Context(), "x-goog-api-client", header))
	q.ok(stream, err)
	first := &streamRequest{Subscription: q.sub.GetName(), StreamAckDeadlineSeconds: leaseSeconds, ProtocolVersion: 1}
	return queueStream{stream, q}.send(first)
}

// The header is that of Python's asyncio stub, which extends nothing.
func testUnextendedMessageExpires(q queue) {
	s := q.streamAs("gl-python/3.11.7 gccl/2.44.1", 3)
	q.publish("a")
	s.expect("a")
	s.expect("a")
}

func testUnreadMessageStaysLeased(q queue) {
	s := q.streamAs(nodeLibrary, 3)
	q.publish("a")
	q.ok(q.modify(600, s.expect("a")...))
	q.publish("b")
	s.expect("b")
	control := newQueue(q.T, q.client, "control", &pubsubpb.Subscription{})
	stub := control.streamAs(nodeLibrary, 4)
	control.publish("c")
	stub.expect("c")
	stub.expect("c") // the longer lease has expired
	s.send(&streamRequest{}).expect("")
}

func testNodeGetsOneMessagePerKeyWithExactlyOnce(q queue) {
	q.publish("a b")
	s := q.streamAs(nodeLibrary, 600)
	q.ok(q.ack(s.expect("a")...))
	s.expect("b")
}

func testStreamWaitsUntilALibraryHasRead(q queue) {
	large := strings.Repeat("a", 1<<20)
	s := q.streamAs(nodeLibrary, 600)
	q.publish("a")
	q.ok(q.modify(600, s.expect("a")...))
	q.publish(large)
	ids := s.expect(large)
	q.publish(large)
	q.ok(q.modify(0, q.expect(q.pull(1), large)...)) // the stream has not taken it
	q.ok(q.client.DeleteTopic(q.Context(), &pubsubpb.DeleteTopicRequest{Topic: q.sub.GetTopic()}))
	q.ok(q.modify(600, ids...))
	s.expect(large)
}

func TestAStreamRemembersItsUnextendedDeliveries(t *testing.T) {
	var u unextended
	want := func(deliveries ...uint64) {
		t.Helper()
		if _, got := u.list(); !slices.Equal(got, deliveries) {
			t.Errorf("got %v; want %v", got, deliveries)
		}
	}
	for _, delivery := range []uint64{3, 3, 5, 8} { // with a repeated pull
		u.add("m", delivery)
	}
	u.update([]uint64{3, 5}, []uint64{5})
	want(5, 8)
	u.add("m", 1) // the subscription was created again
	want(1)
}
