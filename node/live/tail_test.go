package live

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

// endlessTopic has partitions that always have another large message.
func endlessTopic(r core.Request) (call.ClientResult, *model.Error) {
	const partitions, end = 8, 1 << 40
	switch c := r.Call.(type) {
	case *call.Lookup:
		return &call.LookupResult{Topic: model.Topic{ID: 1, Partitions: make([]model.GroupID, partitions)}}, nil
	case *call.LocatePartitions:
		result := &call.LocatePartitionsResult{}
		for i := range c.Positions {
			result.Positions = append(result.Positions,
				call.LocatedPosition{Index: i, Located: &call.Located{HighWatermark: end}})
		}
		return result, nil
	case *call.Fetch:
		v := batch.Encode([]batch.Message{{Payload: make([]byte, 2*admission.LargeResponseBytes)}}, batch.Options{})
		v.Stamp(c.Offset, 1)
		return &call.FetchResult{Batches: []batch.View{v}, Offset: c.Offset, Next: c.Offset + 1, HighWatermark: end}, nil
	}
	return new(auth.Policy), nil
}

func TestTailStreamsAreChargedUntilTheyEnd(t *testing.T) {
	n := startFake(t, &fakeHost{answer: endlessTopic})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open := func() (tapedeckv1connect.TailServiceTailClientStream, error) {
		stream, err := tapedeckv1connect.NewTailServiceClient(n.dial()).Tail(ctx, &tapedeckv1.TailRequest{Topic: "t"})
		if err == nil {
			_, err = stream.Receive()
		}
		return stream, err
	}

	// There is room for the HTTP/2 request, but not for the reader.
	release := fill(n.control.Streams, int64(n.control.Streams.Largest()-admission.StreamBytes*3/2))
	if _, err := open(); connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("without room: %v", err)
	}
	release()

	stream, err := open()
	for i := 0; err == nil && i < 20; i++ {
		_, err = stream.Receive()
	}
	if err != nil || n.control.OpenTails() != 1 {
		t.Fatalf("%d streams are open; error: %v", n.control.OpenTails(), err)
	}
	// One response is being written, and four reads have at most their reservations.
	if held := n.control.Responses.Load(); held > 5<<20 {
		t.Errorf("a reader that is behind holds %d bytes", held)
	}
	cancel()
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if held := n.control.Responses.Load() + n.control.Streams.Load(); held != 0 || n.control.OpenTails() != 0 {
		t.Errorf("%d bytes and %d streams are still counted", held, n.control.OpenTails())
	}
}
