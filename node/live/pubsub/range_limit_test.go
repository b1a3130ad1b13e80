package pubsub

import (
	"errors"
	"io"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"

	"github.com/tapedeck/tapedeck/node/live"
)

func TestAcksAtTheRangeLimit(t *testing.T) {
	_, client := startCluster(t, 3, func(cfg *live.Config) { cfg.Limits.MaxAhead = 1 })
	t.Run("request", func(t *testing.T) { testPartialAck(newQueue(t, client, "request", &pubsubpb.Subscription{})) })
	t.Run("stream", func(t *testing.T) { testThrottledStreamAck(newQueue(t, client, "stream", &pubsubpb.Subscription{})) })
}

// Two requests each need more ranges than the limit allows. Repeated unchanged, both must succeed.
func testPartialAck(q queue) {
	q.publish("a b c d e f g h")
	ids := q.expect(q.pull(8), "a b c d e f g h")
	even := []string{ids[6], ids[4], ids[2], ids[0]}
	odd := []string{ids[7], ids[5], ids[3], ids[1]}

	_, err := q.ack(even...)
	wantError(q, err, codes.Unavailable, "some offsets were not acknowledged")
	_, err = q.ack(odd...)
	wantError(q, err, codes.Unavailable, "some offsets were not acknowledged")
	q.ok(q.ack(even...))
	q.ok(q.ack(odd...))
	q.wantAllAcked(ids)
}

// The ack that makes room follows a throttled one on the same stream.
func testThrottledStreamAck(q queue) {
	q.publish("a b c d e")
	stream := q.stream(&streamRequest{})
	ids := stream.expect("a b c d e")
	for _, offset := range []int{2, 4, 0, 1, 3} {
		stream.send(&streamRequest{AckIds: []string{ids[offset]}})
	}
	q.ok(nil, stream.CloseSend())
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		q.Fatalf("the stream ended with %v", err)
	}
	q.wantAllAcked(ids)
}

// wantAllAcked nacks the messages, which brings back those that are not acknowledged.
func (q queue) wantAllAcked(ids []string) {
	q.Helper()
	q.ok(q.modify(0, ids...))
	q.publish("last")
	q.expect(q.pull(len(ids)+1), "last")
}
