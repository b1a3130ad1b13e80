package engine

import (
	"context"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// Patience with calls.
const (
	// defaultDeadline is for calls whose caller names none; a long-poll's wait comes on top.
	defaultDeadline = 30 * time.Second
	// maxWait bounds a long-poll; an empty answer comes then.
	maxWait = 5 * time.Minute
	// answerMargin is how much before the caller's deadline the shard gives up, at
	// most: so that the caller learns why.
	answerMargin = 50 * time.Millisecond
	stopRetry    = 500 * time.Millisecond
)

// StoppingError is the error for a request that a stopping node did not start.
func StoppingError() *model.Error {
	return &model.Error{Code: model.Unavailable, RetryAfter: stopRetry, Message: "this node is stopping; use another node"}
}

func unknownOutcome() *model.Error {
	return &model.Error{Code: model.Unavailable, Reason: model.ReasonUnknownOutcome, RetryAfter: stopRetry,
		Message: "this node stopped before the outcome was known"}
}

func throttled() *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 100*time.Millisecond,
		"this node has %d requests waiting; retry later", maxInboxRequests)
}

func propertiesOf(c call.Client) call.Properties {
	if authenticated, ok := c.(*call.Authenticated); ok {
		c = authenticated.Call
	}
	return call.PropertiesOf(c)
}

// Submit takes a call through the shard. wait is how long the call may wait for
// something to come, for a long-poll.
func (e *Engine) Submit(ctx context.Context, c call.Client, wait time.Duration) (call.ClientResult, *model.Error) {
	now := time.Now()
	patience := defaultDeadline + wait
	if deadline, ok := ctx.Deadline(); ok {
		left := deadline.Sub(now)
		patience = left - min(answerMargin, left/10)
	}
	if e.loop.requests.Add(1) > maxInboxRequests {
		e.loop.requests.Add(-1)
		return nil, throttled()
	}
	r := &request{
		call: c, client: ClientOf(ctx), done: make(chan struct{}),
		deadline: model.Mono(now.Sub(e.loop.began)).Add(patience),
	}
	e.loop.put(item{req: r})
	var drained <-chan struct{}
	if wait > 0 {
		drained = e.draining
	}
	select {
	case <-r.done:
		return r.result, r.err
	case <-e.loop.ended:
		return e.last(r)
	case <-drained:
		e.loop.put(item{cancel: r})
		return nil, StoppingError()
	case <-ctx.Done():
	}
	e.loop.put(item{cancel: r})
	select {
	case <-r.done: // cancelled too late
		return r.result, r.err
	default:
	}
	if context.Cause(ctx) == context.Canceled {
		return nil, model.Errorf(model.Canceled, "the client canceled the request")
	}
	took := time.Since(now).Round(time.Millisecond)
	err := model.Errorf(model.DeadlineExceeded, "the request timed out after %s", took)
	if propertiesOf(c).Durable() {
		err.Reason = model.ReasonUnknownOutcome
	}
	return nil, err
}

// last is what became of a request when the loop has ended: it may have answered just
// before, and closeLanes answers the rest, but for what was never taken up.
func (e *Engine) last(r *request) (call.ClientResult, *model.Error) {
	select {
	case <-r.done:
	case <-e.stopped:
		select { // both may be closed by now, and an answer counts
		case <-r.done:
		default:
			return nil, StoppingError()
		}
	}
	return r.result, r.err
}

// BoundWait cuts a long-poll's wait so that an empty answer comes before the
// caller's deadline.
func BoundWait(ctx context.Context, wait time.Duration) time.Duration {
	wait = min(max(wait, 0), maxWait)
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		wait = min(wait, max(0, left-left/10-answerMargin))
	}
	return wait
}

// DefaultRetry is the hint of retryable errors whose origin gave none.
const DefaultRetry = 100 * time.Millisecond

// metaLeader returns the metadata leader in a view of the cluster, or "".
func metaLeader(r *call.GetClusterResult) model.NodeID {
	for i := range r.Groups {
		if r.Groups[i].Kind == model.GroupMeta {
			return r.Groups[i].Leader
		}
	}
	return ""
}

// Serves reports whether a node knows a leader of the metadata, and has seen the cluster reach the lowest version that
// this release runs.
func Serves(r *call.GetClusterResult) bool {
	return metaLeader(r) != "" && r.ClusterVersion >= compat.Floor
}
