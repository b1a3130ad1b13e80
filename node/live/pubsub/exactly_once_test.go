package pubsub

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tapedeck/tapedeck/node/live"
)

func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	cluster, client := startCluster(t, 1, func(cfg *live.Config) { cfg.Push.Allow = []string{"loopback"} })
	rest := cluster.Addresses()[0]
	for name, test := range map[string]func(queue){
		"ended": testEndedAckIDs, "order": testUnorderedAcks, "stream": testStreamConfirmations,
		"large": testLargeFailure, "setting": testExactlyOnceSetting,
		"rest": func(q queue) { testExactlyOnceOverREST(q, newRESTClient(q.T, rest)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newQueue(t, client, name,
				&pubsubpb.Subscription{EnableExactlyOnceDelivery: true, EnableMessageOrdering: name == "order"}))
		})
	}
}

func errorInfoOf(t testing.TB, err error) *errdetails.ErrorInfo {
	t.Helper()
	details := status.Convert(err).Details()
	if len(details) == 0 {
		t.Fatalf("%v has no details", err)
	}
	return details[0].(*errdetails.ErrorInfo) // Python's library reads only the first
}

// refused returns a check of a request's error.
func (q queue) refused(code codes.Code, want map[string]string) func(any, error) {
	return func(_ any, err error) {
		q.Helper()
		if got := errorInfoOf(q, err).GetMetadata(); status.Code(err) != code || !maps.Equal(got, want) {
			q.Fatalf("got %v with %v; want %v with %v", err, got, code, want)
		}
	}
}

func testEndedAckIDs(q queue) {
	q.publish("a b")
	old := q.expect(q.pull(2), "a b")
	q.ok(q.modify(0, old[0]))
	q.ok(q.modify(0, old[0])) // a retry
	isInvalid := q.refused(codes.InvalidArgument, map[string]string{old[0]: invalidAckID})
	isInvalid(q.ack(old[0]))
	ids := q.expect(q.pull(1), "a")
	q.ok(q.modify(10, old[0])) // it has crossed the nack
	mixed := map[string]string{old[0]: invalidAckID, old[1]: retryAckID, "damaged": invalidAckID}
	q.refused(codes.InvalidArgument, mixed)(q.ack(old[0], old[1], "damaged"))
	q.ok(q.modify(10, ids...))
	for range 2 {
		q.ok(q.ack(ids[0], old[1]))
	}
	isInvalid(q.ack(old[0])) // another delivery has acked the message
	q.expectNone()

	q.ok(q.client.Seek(q.Context(), &pubsubpb.SeekRequest{Subscription: q.sub.GetName(),
		Target: &pubsubpb.SeekRequest_Time{Time: timestamppb.New(time.Unix(1, 0))}}))
	isInvalid = q.refused(codes.InvalidArgument, map[string]string{ids[0]: invalidAckID})
	isInvalid(q.ack(ids...))
	isInvalid(q.modify(10, ids...))
	isInvalid(q.modify(0, ids...))
}

func testUnorderedAcks(q queue) {
	q.publish("a b c d")
	ids := q.expect(q.pull(4), "a b c d")
	q.refused(codes.FailedPrecondition, map[string]string{ids[1]: unorderedAckID})(q.ack(ids[1]))
	q.ok(q.ack(ids[0]))
	q.ok(q.ack(ids[1]))
	q.ok(q.modify(0, ids[2]))
	q.ok(q.modify(10, ids[3]))
	q.refused(codes.InvalidArgument, map[string]string{ids[3]: invalidAckID})(q.ack(ids[3]))
	q.ok(q.modify(10, ids[3])) // it has crossed the ack
	ids = q.expect(q.pull(4), "c d")
	q.refused(codes.FailedPrecondition, map[string]string{ids[1]: unorderedAckID})(q.ack(ids[1]))
	q.ok(q.modify(0, ids[0]))
	q.ok(q.modify(10, ids...))
}

func testStreamConfirmations(q queue) {
	q.publish("a b")
	s := q.stream(&streamRequest{})
	ids := s.expect("a b")
	s.send(&streamRequest{AckIds: []string{ids[0], "damaged"},
		ModifyDeadlineAckIds: ids[1:], ModifyDeadlineSeconds: []int32{60}})
	res, err := s.Recv()
	q.ok(res, err)
	want := &pubsubpb.StreamingPullResponse{
		SubscriptionProperties: &pubsubpb.StreamingPullResponse_SubscriptionProperties{ExactlyOnceDeliveryEnabled: true},
		AcknowledgeConfirmation: &pubsubpb.StreamingPullResponse_AcknowledgeConfirmation{
			AckIds: ids[:1], InvalidAckIds: []string{"damaged"}},
		ModifyAckDeadlineConfirmation: &pubsubpb.StreamingPullResponse_ModifyAckDeadlineConfirmation{AckIds: ids[1:]}}
	if !proto.Equal(res, want) {
		q.Errorf("got %v; want %v", res, want)
	}
}

func testLargeFailure(q queue) {
	q.publish(strings.Repeat("a ", 400))
	ids := q.expect(q.pull(400), strings.TrimSpace(strings.Repeat("a ", 400)))
	q.ok(q.modify(0, ids[:200]...))
	for _, test := range []struct {
		library  string
		ids      []string
		code     codes.Code
		listsAll bool
	}{
		{"gl-java/17", ids, codes.InvalidArgument, true},
		{"gl-python/3.11", ids, codes.Aborted, false},
		{"gl-python/3.11", ids[:210], codes.InvalidArgument, false},
	} {
		ctx := metadata.AppendToOutgoingContext(q.Context(), "x-goog-api-client", test.library)
		_, err := q.client.Acknowledge(ctx, &pubsubpb.AcknowledgeRequest{Subscription: q.sub.GetName(), AckIds: test.ids})
		listed, size := errorInfoOf(q, err).GetMetadata(), proto.Size(status.Convert(err).Proto())
		listsAll, isLarge := len(listed) == len(test.ids), size > 5500
		if status.Code(err) != test.code || listsAll != test.listsAll || isLarge != test.listsAll {
			q.Errorf("%s: %v lists %d of %d IDs in %d bytes", test.library, err, len(listed), len(test.ids), size)
		}
		for i, id := range test.ids {
			isRetried := listed[id] == retryAckID || (listed[id] == "" && test.code == codes.Aborted)
			if i >= 200 && !isRetried {
				q.Fatalf("%s: the ack of message %d has succeeded, but is reported as failed", test.library, i)
			}
		}
	}
}

func testExactlyOnceSetting(q queue) {
	update := func(change *pubsubpb.Subscription, field string) (*pubsubpb.Subscription, error) {
		change.Name = q.sub.GetName()
		return q.client.UpdateSubscription(q.Context(), &pubsubpb.UpdateSubscriptionRequest{Subscription: change,
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{field}}})
	}
	push := &pubsubpb.PushConfig{PushEndpoint: "http://127.0.0.1:1/never"}
	_, err := update(&pubsubpb.Subscription{PushConfig: push}, "push_config")
	wantError(q.T, err, codes.InvalidArgument, "not supported for push")

	for _, on := range []bool{false, true} {
		q.publish("a")
		got, err := update(&pubsubpb.Subscription{EnableExactlyOnceDelivery: on}, "enable_exactly_once_delivery")
		if q.ok(got, err); got.GetEnableExactlyOnceDelivery() != on {
			q.Errorf("the setting is %v after an update to %v", !on, on)
		}
		ids := q.expect(q.pull(1), "a")
		q.ok(q.modify(0, ids...))
		if _, err := q.ack(ids...); (err != nil) != on {
			q.Errorf("with the setting %v, the ack of an ended lease returns %v", on, err)
		}
	}
	created, err := q.client.CreateSubscription(q.Context(),
		&pubsubpb.Subscription{Name: q.sub.GetName() + "2", Topic: q.sub.GetTopic(), EnableExactlyOnceDelivery: true})
	if q.ok(created, err); created.GetAckDeadlineSeconds() != 60 {
		q.Errorf("the default ack deadline is %d s", created.GetAckDeadlineSeconds())
	}
}

func testExactlyOnceOverREST(q queue, rest restClient) {
	q.publish("a")
	id := q.expect(q.pull(1), "a")[0]
	q.ok(q.modify(0, id))
	code, text := rest.do("POST subscriptions/rest:acknowledge", fmt.Sprintf(`{"ackIds": [%q]}`, id))
	if code != http.StatusBadRequest || !strings.Contains(text, fmt.Sprintf("%q:%q", id, invalidAckID)) {
		q.Errorf("an expired ack got %d %s", code, text)
	}
	code, text = rest.do("POST /tapedeck.v1.PubSubService/Pull", `{"subscription": "shop.rest/shop.rest"}`)
	if !strings.Contains(text, "has exactly-once delivery") {
		q.Errorf("a native pull got %d %s", code, text)
	}
}
