package pubsub

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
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

func testOnlyALibrarysUnreadMessagesStayLeased(q queue) {
	control := newQueue(q.T, q.client, "stub", &pubsubpb.Subscription{})
	library, stub := q.streamAs(nodeLibrary, 6), control.streamAs("gl-node/22.1.0 gapic/5.3.1", 7)
	q.publish("a")
	library.expect("a")
	control.publish("a")
	stub.expect("a")
	stub.expect("a") // the longer lease has expired
	library.send(&streamRequest{}).expect("")
}

func testNodeGetsOneMessagePerKeyWithExactlyOnce(q queue) {
	q.publish("a b")
	s := q.streamAs(nodeLibrary, 600)
	q.ok(q.ack(s.expect("a")...))
	s.expect("b")
}

func testStreamWaitsUntilALibraryHasRead(q queue) {
	large := strings.Repeat("a", minWindowBytes)
	s := q.streamAs(nodeLibrary, 600)
	q.publish(large)
	ids := s.expect(large)
	q.publish(large)
	q.ok(q.modify(0, q.expect(q.pull(1), large)...)) // the stream has not taken it
	q.ok(q.client.DeleteTopic(q.Context(), &pubsubpb.DeleteTopicRequest{Topic: q.sub.GetTopic()}))
	q.ok(q.modify(600, ids...))
	s.expect(large)
	q.ok(q.client.DeleteSubscription(q.Context(), &pubsubpb.DeleteSubscriptionRequest{Subscription: q.sub.GetName()}))
	_, err := s.Recv()
	wantError(q.T, err, codes.NotFound, "")
}

func TestSendWindowFollowsTheRateOfReading(t *testing.T) {
	var w sendWindow
	now := time.Now()
	wantRoom := func(after time.Duration, want int) {
		t.Helper()
		if got := w.room(now.Add(after)); got != want {
			t.Errorf("after %v the room is %d; want %d", after, got, want)
		}
	}
	w.add("m", 3, minWindowBytes, now)
	w.add("m", 3, minWindowBytes, now) // a repeated pull
	wantRoom(0, 0)
	w.add("m", 5, 100, now)
	w.add("m", 8, 10, now)
	w.noteRead([]uint64{3, 5}, []uint64{5}, now)
	wantRoom(0, 2*minWindowBytes-110)
	wantRoom(windowTime, minWindowBytes-110)
	wantRoom(maxUnreadAge, 0)
	w.add("m", 1, 1, now) // the subscription was created again
	if _, got := w.unread(); !slices.Equal(got, []uint64{1}) {
		t.Errorf("unread are %v; want only delivery 1", got)
	}
}
