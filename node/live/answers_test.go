package live

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// pulled is a pull's result with one message of the given size.
func pulled(size int) *call.PullResult {
	v := batch.Encode([]batch.Message{{Payload: make([]byte, size)}}, batch.Options{})
	v.Stamp(0, 1)
	return &call.PullResult{Member: "m", Ranges: []call.PulledRange{{Range: call.Range{To: 1}, Batches: []batch.View{v}}}}
}

func TestAnswersThatWaitForReadersAreBounded(t *testing.T) {
	h, last := answering(pulled(2 * admission.LargeResponseBytes))
	n := startFake(t, h)
	client := tapedeckv1connect.NewPubSubServiceClient(n.dial())
	pull := func() error {
		_, err := client.Pull(t.Context(), &tapedeckv1.PullRequest{Subscription: "t/s"})
		return err
	}
	plain := n.URL() + "/v1/subscriptions/t/s/pull"
	release := fill(n.control.Responses, admission.MaxResponseBytes)
	row := errorRow{code: connect.CodeResourceExhausted, reason: "THROTTLED", retry: engine.DefaultRetry}
	row.from = &model.Error{Message: "512 MiB of responses are waiting for clients to read them; retry later"}
	row.check(t, pull())
	if status, body := post(t, plain, `{"member":"m"}`); status != http.StatusTooManyRequests {
		t.Errorf("as JSON: %d %.200s", status, body)
	}
	release()
	if err := pull(); err != nil {
		t.Error(err)
	}
	if status, body := post(t, plain, `{"member":"m"}`); status != http.StatusOK {
		t.Errorf("as JSON: %d %.200s", status, body)
	}
	if c := (*last).(*call.Pull); !c.Unpacked {
		t.Error("the bytes asked for are not those of single messages")
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := n.control.Responses.Load(); left != 0 {
		t.Errorf("%d bytes are still counted after all answers", left)
	}
}

// A pull that cannot wait would be followed by the next at once, each with an entry at
// the coordinator, until the caller's time is over.
func TestAStreamsPullsWaitToTheEnd(t *testing.T) {
	var hasty, pulls atomic.Int64
	n := startFake(t, &fakeHost{answer: func(r core.Request) (call.ClientResult, *model.Error) {
		if pulls.Add(1); r.Call.(*call.Pull).Wait == 0 {
			hasty.Add(1)
		}
		return &call.PullResult{Member: "m"}, nil
	}})
	var err error
	// On a busy machine, a short deadline can pass before the first pull.
	for timeout := 200 * time.Millisecond; pulls.Load() == 0 && timeout < 10*time.Second; timeout *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		s, openErr := tapedeckv1connect.NewPubSubServiceClient(n.dial()).StreamPull(ctx,
			&tapedeckv1.StreamPullRequest{Subscription: "t/s"})
		err = openErr
		for err == nil {
			_, err = s.Receive()
		}
		cancel()
	}
	if connect.CodeOf(err) != connect.CodeDeadlineExceeded || pulls.Load() == 0 {
		t.Errorf("after %d pulls the stream ended with %v", pulls.Load(), err)
	}
	if hasty.Load() > 0 {
		t.Errorf("%d of %d pulls did not wait", hasty.Load(), pulls.Load())
	}
}
