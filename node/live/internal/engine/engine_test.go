package engine

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node"
)

// A node that stopped gives the answer that there is, however late its caller looks: who
// is told to go to another node would publish again.
func TestAnAnswerCountsWhenTheNodeHasStopped(t *testing.T) {
	n, r := &Engine{lifecycle: newLifecycle("n1", nil)}, &request{done: make(chan struct{}), err: unknownOutcome()}
	close(n.stopped)
	if _, err := n.last(&request{done: make(chan struct{})}); err.Reason != "" {
		t.Errorf("what was never taken up: %v", err)
	}
	close(r.done)
	for range 100 {
		if _, err := n.last(r); err != r.err {
			t.Fatal(err)
		}
	}
}

func TestAWaitEndsBeforeItsDeadline(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if got := BoundWait(ctx, time.Hour); got > 9*time.Second || got < 8*time.Second {
		t.Errorf("wait within 10 s is %v", got)
	}
	if got := BoundWait(t.Context(), time.Hour); got != maxWait {
		t.Errorf("an hour's wait is %v", got)
	}
}

// testHost passes events to functions, on the loop's goroutine.
type testHost struct {
	env    node.Env
	answer func(core.Request) (call.ClientResult, *model.Error) // (nil, nil): never
	events chan core.Event                                      // all but requests; may be nil
	work   func(env node.Env, ev core.Event)
	do     func(ws []*node.JournalWork) func()
}

func (h *testHost) Start(env node.Env) { h.env = env }
func (h *testHost) Close() error       { return nil }
func (h *testHost) Shard() *core.Shard { return nil }

func (h *testHost) DoJournal(ws []*node.JournalWork) func() { return h.do(ws) }

func (h *testHost) Step(ev core.Event) {
	if h.work != nil {
		h.work(h.env, ev)
	}
	if r, ok := ev.(core.Request); ok && h.answer != nil {
		if result, err := h.answer(r); result != nil || err != nil {
			h.env.Reply(r.ID, result, err)
		}
	} else if h.events != nil {
		h.events <- ev
	}
}

// startEngine also returns a function that closes the engine before the end of the test.
func startEngine(t *testing.T, h *testHost) (*Engine, func()) {
	e := New("n1", h, MaxInboxPacketBytes, slog.New(slog.DiscardHandler))
	e.Run(nil)
	stop := sync.OnceFunc(func() { _ = e.Close(nil) })
	t.Cleanup(stop)
	return e, stop
}
