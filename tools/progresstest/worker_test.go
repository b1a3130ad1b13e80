//go:build integration

package progresstest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The kinds of consumers.
const (
	golang     = "go"
	typescript = "ts"
	push       = "push"
)

// The kinds of messages.
const (
	good    = "good"    // takes the worker's job time
	bad     = "bad"     // fails its call at once
	instant = "instant" // succeeds at once
	limited = "limited" // gets HTTP 429 from a push endpoint
)

// restartDelay is how long a worker that has exited stays away.
const restartDelay = 100 * time.Millisecond

// worker describes a member with one handler.
type worker struct {
	job time.Duration
	// batchSize is 0 for a handler of single messages.
	batchSize int
	isBroken  bool // it fails every call
	exits     bool // at each failure, and starts again as a new member
}

// start starts a worker, which runs until the case ends. With push, the endpoint is the only worker and runs already.
func (c *testCase) start(w worker) {
	number := c.workers
	c.workers++
	switch c.consumer {
	case golang:
		c.startGoWorker(number, w)
	case typescript:
		start := command{Verb: "start", Worker: number, JobMs: w.job.Milliseconds(), BatchSize: w.batchSize,
			IsBroken: w.isBroken, Exits: w.exits}
		check(c.t, c.nodeInput.Encode(start))
	}
}

// setOutage makes all handler calls fail, or ends that.
func (c *testCase) setOutage(isDown bool) {
	c.isDown.Store(isDown)
	if c.consumer != typescript {
		return
	}
	verb := "up"
	if isDown {
		verb = "down"
	}
	check(c.t, c.nodeInput.Encode(command{Verb: verb}))
}

// handle is the application's handler. web/testing/progress-worker.ts has the same one.
func (c *testCase) handle(ctx context.Context, number int, w worker, payloads ...string) (err error) {
	start := time.Now()
	c.history.noteStart(start)
	has := func(kind string) bool {
		return slices.ContainsFunc(payloads, func(payload string) bool { return strings.HasPrefix(payload, kind) })
	}
	switch {
	case c.isDown.Load() || w.isBroken || has(bad):
		err = errors.New("the job has failed")
	case has(good) && !harness.Sleep(ctx, w.job):
		err = ctx.Err()
	}
	c.history.noteEnd(call{worker: number, payloads: payloads, start: start, end: time.Now(), failed: err != nil})
	return err
}

func (c *testCase) startGoWorker(number int, w worker) {
	ctx := c.t.Context()
	own := c.newClient(c.t)
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	running.Go(func() {
		err := c.runGoWorker(ctx, own, number, w)
		for w.exits && harness.Sleep(ctx, restartDelay) {
			err = c.runGoWorker(ctx, own, number, w)
		}
		if ctx.Err() == nil {
			c.history.noteError(errors.Join(errors.New("the subscriber has ended"), err).Error())
		}
	})
}

func (c *testCase) runGoWorker(ctx context.Context, own *client.Client, number int, w worker) error {
	subscriber, err := own.Subscribe(ctx, c.ref, client.WithContinueOnError(nil))
	if err != nil {
		return err
	}
	if w.batchSize == 0 {
		return subscriber.Run(ctx, func(ctx context.Context, m *client.Message) error {
			err := c.handle(ctx, number, w, string(m.Payload))
			if err != nil && w.exits {
				go func() { _ = subscriber.Shutdown(c.t.Context()) }()
			}
			return err
		})
	}
	return subscriber.RunBatch(ctx, w.batchSize, func(ctx context.Context, batch []*client.Message) error {
		var payloads []string
		for _, m := range batch {
			payloads = append(payloads, string(m.Payload))
		}
		return c.handle(ctx, number, w, payloads...)
	})
}

// servePush returns the URL of an endpoint whose jobs take no time.
func (c *testCase) servePush() string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		payload, err := io.ReadAll(r.Body)
		if strings.HasPrefix(string(payload), limited) {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		if err == nil {
			err = c.handle(r.Context(), 0, worker{}, string(payload))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	c.t.Cleanup(server.Close)
	return server.URL
}
