package pusher

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/push"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/webhook"
)

const (
	// A stopping runner aborts its requests after requestGrace, and its calls to the broker after callGrace.
	requestGrace = 2 * time.Second
	callGrace    = 4 * time.Second
	callTimeout  = 5 * time.Second
	// logInterval limits the log lines about one endpoint.
	logInterval = 10 * time.Second
)

// runner executes the effects of one worker.
type runner struct {
	cfg   *Config
	sub   *model.Subscription
	share share
	stop  context.CancelFunc

	mu     sync.Mutex
	began  time.Time
	status push.Status

	// The remaining fields belong to run.
	worker   *push.Worker
	sender   *webhook.Sender
	done     chan func() // completions, to be run on the worker
	pending  int
	logged   string // the problem that was logged last
	loggedAt time.Time
}

func (r *runner) now() model.Mono { return model.Mono(time.Since(r.began)) }

// run delivers until ctx ends, and then settles the messages that it holds.
func (r *runner) run(ctx context.Context, cluster string) {
	r.worker = push.New(r.sub, model.MemberID(fmt.Sprintf("push-%.64s", r.cfg.Engine.ID())), engine.Unpack)
	r.worker.SetLimits(r.share.connections, r.share.bytes)
	sender, err := webhook.New(webhook.Config{Subscription: r.sub, ClusterID: cluster, Timeout: r.worker.Timeout(),
		Connections: r.share.connections, Dial: r.cfg.Dialer.DialContext})
	r.mu.Lock()
	if r.began = time.Now(); err != nil {
		r.status.Blocked = err.Error()
	}
	r.mu.Unlock()
	if err != nil {
		<-ctx.Done()
		return
	}
	defer sender.Close()
	r.sender, r.done = sender, make(chan func(), r.share.connections)
	r.loop(ctx)
	for ; r.pending > 0; r.pending-- {
		<-r.done
	}
}

func (r *runner) loop(ctx context.Context) {
	calls, abortCalls := context.WithCancel(r.cfg.Engine.Context())
	defer abortCalls()
	requests, abortRequests := context.WithCancel(calls)
	defer abortRequests()
	timer, stopping := time.NewTimer(0), ctx.Done()
	defer timer.Stop()
	for !r.worker.Stopped() {
		select {
		case <-calls.Done():
			return
		case <-stopping:
			stopping = nil
			r.worker.Stop()
			time.AfterFunc(requestGrace, abortRequests)
			time.AfterFunc(callGrace, abortCalls)
		case <-timer.C:
		case complete := <-r.done:
			r.pending--
			complete()
		}
		for range len(r.done) {
			r.pending--
			(<-r.done)()
		}
		effects := r.worker.Poll(r.now())
		r.execute(calls, requests, effects)
		timer.Reset(min(effects.Wake.Sub(r.now()), logInterval))
		if stopping != nil {
			r.publish(r.worker.Status())
		}
	}
}

func (r *runner) execute(calls, requests context.Context, effects push.Effects) {
	r.pending += len(effects.Calls) + len(effects.Requests)
	for _, c := range effects.Calls {
		go func() {
			ctx, cancel := context.WithTimeout(calls, c.Wait+callTimeout)
			defer cancel()
			result, err := r.cfg.Ask(ctx, r.sub.Settings.Push.Principal, c.Request, c.Wait)
			r.done <- func() { r.worker.CallDone(r.now(), c, result, err) }
		}()
	}
	for _, m := range effects.Requests {
		go func() {
			outcome := r.sender.Send(requests, m)
			r.done <- func() { r.worker.RequestDone(r.now(), m, outcome) }
		}()
	}
}

// publish makes the status visible, and logs when delivery stops or resumes.
func (r *runner) publish(status push.Status) {
	r.mu.Lock()
	r.status = status
	r.mu.Unlock()
	problem := status.Blocked
	if problem == "" && status.Paused {
		problem = status.LastError
	}
	if (problem == "") == (r.logged == "") || time.Since(r.loggedAt) < logInterval {
		return
	}
	r.logged, r.loggedAt = problem, time.Now()
	log := r.cfg.Log.With("subscription", r.sub.Ref(), "endpoint", r.sub.Settings.Push.URL.String())
	if problem == "" {
		log.Info("push delivery resumed")
	} else {
		log.Warn("push delivery is paused", "error", problem)
	}
}
