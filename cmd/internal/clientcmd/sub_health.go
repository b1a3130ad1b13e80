package clientcmd

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/cmd/internal/cli"
)

// maxOversizedPulls is the number of pulls that may exceed a size limit between two messages.
const maxOversizedPulls = 5

// readHealth decides when a consumer that receives nothing has failed. The client retries
// pulls indefinitely, so a failing subscription would otherwise look like an empty one.
type readHealth struct {
	subscription string
	timeout      time.Duration // how long the backlog may stay the same
	abort        func()        // stops the consumer; err then returns the cause

	mu        sync.Mutex
	lastErr   error     // the latest pull error since the last message
	oversized int       // pulls that exceeded a size limit since the last message
	backlog   uint64    // at the latest check since the last message
	since     time.Time // when backlog was first seen
	fatal     error
}

func (h *readHealth) received() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastErr, h.oversized, h.backlog = nil, 0, 0
}

func (h *readHealth) pullFailed(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastErr = err
	// Overload has a reason or a retry delay. A size limit has neither, and retries do not help.
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != connect.CodeResourceExhausted || e.Reason != "" || e.RetryAfter > 0 {
		return
	}
	if h.oversized++; h.oversized == maxOversizedPulls {
		h.fatal = fmt.Errorf("cannot read %s: %d pulls failed; last error: %w", h.subscription, h.oversized, err)
		h.abort()
	}
}

func (h *readHealth) err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fatal
}

// checkStalled returns an error once a nonzero backlog has stayed the same for the timeout.
func (h *readHealth) checkStalled(backlog uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if backlog != h.backlog {
		h.backlog, h.since = backlog, time.Now()
	}
	if time.Since(h.since) < h.timeout {
		return nil
	}
	text := fmt.Sprintf("cannot read %s: no progress for %v with a backlog of %s",
		h.subscription, h.timeout, cli.Count(backlog, "message"))
	if h.lastErr != nil {
		return fmt.Errorf("%s; last error: %w", text, h.lastErr)
	}
	return fmt.Errorf("%s\n  a node may be slow, or a message may be waiting for redelivery; "+
		"increase --timeout, or run: tapedeck subscription get %s", text, h.subscription)
}

// backlog counts the retained messages between the cursors and ends.
func backlog(s *tapedeckv1.GetSubscriptionResponse, ends map[uint32]uint64) (n uint64) {
	for _, x := range s.GetPartitions() {
		end, wanted := ends[x.GetPartition()]
		if wanted && end == 0 { // the partition had no leader at the start
			end = x.GetHighWatermark()
		}
		n += countMessages(x.GetGaps(), max(x.GetCursor(), x.GetLogStart()), end)
	}
	return n
}
