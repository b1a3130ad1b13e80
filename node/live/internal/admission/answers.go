package admission

import (
	"cmp"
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

// ReserveResponse counts a large answer until it is written; an error refuses it.
func (c *Control) ReserveResponse(size int) (written func(), err *model.Error) {
	if size < LargeResponseBytes {
		return func() {}, nil
	}
	// A response larger than the budget is sent when it is the only one.
	if c.Responses.Add(int64(size)) > max(c.Budgets.ResponseBytes, int64(size)) {
		c.Responses.Add(-int64(size))
		return nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, engine.DefaultRetry,
			"%d MiB of responses are waiting for clients to read them; retry later", c.Budgets.ResponseBytes>>20)
	}
	return func() { c.Responses.Add(-int64(size)) }, nil
}

// ReadLimit reduces the max_bytes of a pull or fetch to a quarter of the free response budget.
// When none is free, readers get responses that are too small to be refused.
func (c *Control) ReadLimit(maxBytes uint32) uint32 {
	const defaultMaxBytes = 1 << 20
	limit := uint32(max((c.Budgets.ResponseBytes-c.Responses.Load())/4, LargeResponseBytes/2))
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
