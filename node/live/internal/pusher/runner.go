package pusher

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/push"
	"github.com/tapedeck/tapedeck/internal/release"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
)

const (
	// A stopping runner aborts its requests after requestGrace, and its calls to the broker after callGrace.
	requestGrace = 2 * time.Second
	callGrace    = 4 * time.Second
	callTimeout  = 5 * time.Second
	// logInterval limits the log lines about one endpoint.
	logInterval = 10 * time.Second
	// turnLength is how long a worker starts new work while others wait for a turn.
	turnLength = time.Second
	// emptyPullInterval is the least time from the start of an empty pull to the next pull.
	emptyPullInterval = time.Second
)

// runner executes the effects of one worker.
type runner struct {
	cfg   *Config
	sub   *model.Subscription
	share share
	pool  *pool
	idle  *atomic.Int64
	stop  context.CancelFunc

	mu     sync.Mutex
	began  time.Time
	status push.Status

	// The remaining fields belong to run.
	worker       *push.Worker
	sender       *webhookSender
	done         chan func() // completions, to be run on the worker
	pending      int
	turn         turn
	refusedBytes int // the worker returned its messages for lack of memory; the next turn waits for this much
	pulledAt     model.Mono
	logged       string // the problem that was logged last
	loggedAt     time.Time
}

func (r *runner) now() model.Mono { return model.Mono(time.Since(r.began)) }

// run delivers until ctx ends, and then settles the messages that it holds.
func (r *runner) run(ctx context.Context, cluster string) {
	member := model.MemberID(fmt.Sprintf("push-%.64s", r.cfg.Engine.ID()))
	r.worker = push.New(r.sub, member, r.cfg.Control.Decoder.Unpack)
	r.worker.Client.Version = "tapedeck-push/" + release.Number
	r.worker.SetLimits(r.share.connections, r.share.bytes)
	sender, err := newWebhookSender(webhookConfig{Subscription: r.sub, ClusterID: cluster, Timeout: r.worker.Timeout(),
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
	r.sender, r.done = sender, make(chan func(), r.share.connections)
	r.turn = turn{pool: r.pool, share: r.share}
	defer r.endTurn()
	for r.beginTurn(ctx) {
		r.deliver(ctx)
		for ; r.pending > 0; r.pending-- { // only if the calls were aborted
			<-r.done
		}
		if ctx.Err() != nil || r.worker.Stopped() {
			return
		}
		r.rest(ctx)
	}
}

// beginTurn returns false if ctx ends first.
func (r *runner) beginTurn(ctx context.Context) bool {
	bytes := r.refusedBytes
	r.refusedBytes = 0
	return ctx.Err() == nil && r.turn.begin(ctx, bytes)
}

func (r *runner) endTurn() {
	r.sender.Close()
	r.turn.end()
}

// deliver runs the worker until it has stopped or its turn is over.
func (r *runner) deliver(ctx context.Context) {
	calls, abortCalls := context.WithCancel(r.cfg.Engine.Context())
	defer abortCalls()
	requests, abortRequests := context.WithCancel(calls)
	defer abortRequests()
	timer, stopping := time.NewTimer(0), ctx.Done()
	defer timer.Stop()
	began := r.now()
	r.worker.Resume()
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
			r.complete(complete)
		}
		contended := r.pool.waiters() > 0
		r.worker.SetContended(contended)
		if contended && r.now().Sub(began) >= turnLength {
			r.worker.Suspend()
		}
		over := r.worker.TurnOver(r.now())
		if !over {
			effects := r.worker.Poll(r.now())
			r.execute(calls, requests, effects)
			timer.Reset(min(effects.Wake.Sub(r.now()), logInterval))
		}
		if stopping != nil {
			r.publish(r.worker.Status())
		}
		if over {
			return
		}
	}
}

// complete runs a completion and all that follow it, and accounts for the messages that the worker then holds.
func (r *runner) complete(first func()) {
	r.pending--
	first()
	for range len(r.done) {
		r.pending--
		(<-r.done)()
	}
	// A pull cannot know the size of its first message. If that has no room, it is returned before it is posted.
	if held := r.worker.HeldBytes(); !r.turn.cover(held) {
		r.refusedBytes = held
		r.worker.Suspend()
	}
}

// rest waits until the worker has a reason to pull.
func (r *runner) rest(ctx context.Context) {
	r.turn.cover(0)
	if r.refusedBytes > 0 || r.pool.waiters() > 0 {
		r.endTurn()
	}
	if !r.worker.Drained() {
		r.sleep(ctx, r.worker.NextPull().Sub(r.now()), nil)
		return
	}
	// A backlog wakes the worker at once, even if its messages are delayed or leased to others.
	r.sleep(ctx, r.pulledAt.Add(emptyPullInterval).Sub(r.now()), nil)

	r.idle.Add(1)
	defer r.idle.Add(-1)
	peek := r.worker.Peek()
	ctx, cancel := context.WithTimeout(ctx, peek.Wait+callTimeout)
	defer cancel()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		// Whatever the outcome, a pull follows. It reports an error that lasts, such as a missing permission.
		_, _ = r.cfg.Ask(ctx, r.sub.Settings.Push.Principal, peek, peek.Wait)
	}()
	r.sleep(ctx, peek.Wait+callTimeout, ended)
	<-ended
}

// sleep waits for a time, or until woken is closed. It ends the turn as soon as another worker wants one.
func (r *runner) sleep(ctx context.Context, d time.Duration, woken <-chan struct{}) {
	if d <= 0 {
		return
	}
	var wanted <-chan struct{}
	if r.turn.held {
		wanted = r.pool.whenWanted()
	}
	timeout := time.After(d)
	logDue := time.After(logInterval) // publish may have postponed a line
	for {
		select {
		case <-wanted:
			wanted = nil
			r.endTurn()
		case <-logDue:
			r.publish(r.worker.Status())
		case <-timeout:
			return
		case <-woken:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (r *runner) execute(calls, requests context.Context, effects push.Effects) {
	r.pending += len(effects.Calls) + len(effects.Requests)
	for _, c := range effects.Calls {
		if _, pulls := c.Request.(*call.Pull); pulls {
			r.pulledAt = r.now()
		}
		go func() {
			ctx, cancel := context.WithTimeout(calls, c.Wait+callTimeout)
			defer cancel()
			result, err := r.cfg.Ask(ctx, r.sub.Settings.Push.Principal, c.Request, c.Wait)
			r.done <- func() { r.callDone(calls, c, result, err) }
		}()
	}
	for _, m := range effects.Requests {
		go func() {
			outcome := r.sender.Send(requests, m)
			r.done <- func() { r.worker.RequestDone(r.now(), m, outcome) }
		}()
	}
}

// callDone passes the outcome of a call to the worker, which decodes the messages of a pull.
func (r *runner) callDone(ctx context.Context, c *push.Call, result call.ClientResult, err *model.Error) {
	if pulled, ok := result.(*call.PullResult); ok && err == nil {
		end, aborted := r.cfg.Control.BeginExpansion(ctx, admission.Decoded, pulled.Ranges)
		if aborted != nil {
			r.worker.CallDone(r.now(), c, nil, aborted) // the leases of the messages expire
			return
		}
		defer end()
	}
	r.worker.CallDone(r.now(), c, result, err)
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
