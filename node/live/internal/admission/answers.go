package admission

import (
	"cmp"
	"context"
	"io"
	"net/http"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/callnet"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// MaxResponseBytes bounds the large answers that are being written, all together: readers
	// may take them slowly, and each takes memory until it is gone. What is beyond is
	// refused, and the same pull brings it again.
	MaxResponseBytes = 512 << 20
	// LargeResponseBytes is what counts as one. A connection's own buffers hold more.
	LargeResponseBytes = 64 << 10
)

// ReserveResponse counts a large answer to the client of ctx until it is written; an error refuses it.
func (c *Control) ReserveResponse(ctx context.Context, size int) (written func(), err *model.Error) {
	if size < LargeResponseBytes {
		return func() {}, nil
	}
	hold := c.Responses.Hold(engine.ClientOf(ctx))
	if !hold.Take(size) {
		return nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, engine.DefaultRetry,
			"%d MiB of responses are waiting for clients to read them; retry later", c.Budgets.ResponseBytes>>20)
	}
	return hold.Release, nil
}

// ChargeResponse is ReserveResponse for the outcome of a change. A refusal would make the client repeat the change.
func (c *Control) ChargeResponse(ctx context.Context, size int) (written func()) {
	if size < LargeResponseBytes {
		return func() {}
	}
	hold := c.Responses.Hold(engine.ClientOf(ctx))
	hold.Force(size)
	return hold.Release
}

// ReadLimit reduces the max_bytes of a pull or fetch to a quarter of the client's room in the response budget.
// When it has none, it gets responses that are too small to be refused.
func (c *Control) ReadLimit(ctx context.Context, maxBytes uint32) uint32 {
	const defaultMaxBytes = 1 << 20
	limit := uint32(max(c.Responses.Room(engine.ClientOf(ctx))/4, LargeResponseBytes/2))
	if cmp.Or(maxBytes, defaultMaxBytes) > limit {
		return limit
	}
	return maxBytes
}

// patient writes large answers in pieces, each with a time of its own.
type patient struct{ http.ResponseWriter }

// Unwrap lets http.ResponseController find what the writer can do.
func (w patient) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher, without which there are no streams.
func (w patient) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Write implements io.Writer.
func (w patient) Write(p []byte) (written int, err error) {
	if len(p) < LargeResponseBytes {
		return w.ResponseWriter.Write(p)
	}
	return callnet.WritePatiently(controlled{w.ResponseWriter, http.NewResponseController(w.ResponseWriter)}, p)
}

type controlled struct {
	io.Writer
	*http.ResponseController
}
