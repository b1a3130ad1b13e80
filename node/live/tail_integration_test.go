//go:build integration

package live

import (
	"context"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

func TestIntegrationAStalledTailHoldsOneResponse(t *testing.T) {
	n := startFake(t, &fakeHost{answer: endlessTopic})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	stream, err := tapedeckv1connect.NewTailServiceClient(n.dial()).Tail(ctx, &tapedeckv1.TailRequest{Topic: "t"})
	if err != nil {
		t.Fatal(err)
	}
	const oneResponse = 3 * admission.LargeResponseBytes
	awaitHeld := func(isReached func(held int64) bool) {
		for tick := time.Tick(time.Millisecond); !isReached(n.control.Responses.Load()); <-tick {
			if ctx.Err() != nil {
				t.Fatalf("the stream holds %d bytes", n.control.Responses.Load())
			}
		}
	}
	awaitHeld(func(held int64) bool { return held > oneResponse })
	// A running stream holds so little only for moments.
	since := time.Now()
	awaitHeld(func(held int64) bool {
		if held > oneResponse {
			since = time.Now()
		}
		return time.Since(since) > 200*time.Millisecond
	})

	next := map[uint32]uint64{}
	for range 200 { // more than the connection's buffers hold
		response, err := stream.Receive()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range response.GetMessages() {
			if m.GetOffset() != next[m.GetPartition()] {
				t.Fatalf("got %d/%d after %v", m.GetPartition(), m.GetOffset(), next)
			}
			next[m.GetPartition()]++
		}
	}
}
