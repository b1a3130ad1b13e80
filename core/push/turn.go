package push

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file lets the workers of a node take turns at its connections and memory. A caller that uses
// none of it has a worker that always runs.

// Suspend is like Stop, until Resume.
func (w *Worker) Suspend() { w.suspended = true }

// Resume starts a turn, in which the worker pulls at least once.
func (w *Worker) Resume() {
	w.suspended = false
	w.puller.drained = false
}

// SetContended says whether other workers wait for a turn. If so, this one neither pulls ahead nor
// waits for new messages.
func (w *Worker) SetContended(contended bool) { w.contended = contended }

// HeldBytes returns the size of the messages that are waiting or being posted. A single message can take
// it above the limit.
func (w *Worker) HeldBytes() int { return w.heldBytes }

// quiet reports whether the worker holds nothing and awaits nothing.
func (w *Worker) quiet() bool { return w.held == 0 && !w.puller.busy }

// Drained reports whether the last pull succeeded and found nothing.
func (w *Worker) Drained() bool { return w.puller.drained && w.puller.retry.delay == 0 }

// Peek returns the call in which a drained worker waits for messages without a turn. The caller resumes the worker
// when it ends, whatever its outcome.
func (w *Worker) Peek() *call.Pull {
	return &call.Pull{Subscription: w.sub.Ref(), Member: w.member, Client: w.Client, Peek: true, Wait: time.Minute,
		MaxMessages: 1, MaxBytes: 1, Consumer: call.ConsumerPush, Detached: &call.Detached{Lease: w.lease()}}
}

// NextPull returns the time before which a failure keeps a quiet worker from pulling.
func (w *Worker) NextPull() model.Mono { return max(w.puller.retry.at, w.backoff.until) }

// TurnOver reports whether the worker is quiet and has no use for its turn now. The caller need not
// call Poll until it resumes the worker.
func (w *Worker) TurnOver(now model.Mono) bool {
	return w.quiet() && (w.suspended || w.Drained() || now < w.NextPull())
}
