package push

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// pullWait is short because a stopping worker waits for its pull.
	pullWait     = time.Second
	maxPullBytes = 1 << 20
	// The delay after a failed call doubles from minBackoff to maxRetry.
	maxRetry = 2 * time.Second
)

// retryTimer delays a call after failures.
type retryTimer struct {
	at    model.Mono
	delay time.Duration // 0: the last call succeeded
}

func (t *retryTimer) fail(now model.Mono, err *model.Error) {
	t.delay = min(max(2*t.delay, minBackoff), maxRetry)
	t.at = now.Add(max(t.delay, err.RetryAfter))
}

// puller is the state of a worker's pulls, of which one is in flight at a time.
type puller struct {
	busy     bool
	drained  bool // the last pull returned nothing
	accepted int  // requests since the last pull began
	retry    retryTimer
}

// room returns the number of further messages that the worker may hold.
func (w *Worker) room() int {
	if w.heldBytes >= w.maxBytes {
		return 0
	}
	limit := int(cmp.Or(w.sub.Settings.MaxInFlightMember, model.DefaultInFlight))
	return max(0, min(limit, heldPerRequest*w.concurrency)-w.held)
}

// prefetch pulls ahead in proportion to the endpoint's speed. A crash uses an attempt of every held
// message, so a slow endpoint should have few.
func (w *Worker) prefetch(now model.Mono, e *Effects) {
	if w.contended && w.held > 0 {
		return // a pull that waits would prolong the turn
	}
	if want := min(w.concurrency+2*w.puller.accepted, heldPerRequest/2*w.concurrency); 2*len(w.ready) < want {
		w.pull(now, want, e)
	}
}

// pull has no sequence number. Its keys are therefore withheld from every other pull until all their
// messages are settled, and a lost response cannot leave a gap in a key's order.
func (w *Worker) pull(now model.Mono, messages int, e *Effects) {
	p := &w.puller
	if e.wakeAt(now, p.retry.at); p.busy || now < p.retry.at || w.room() == 0 {
		return
	}
	q := &call.Pull{Subscription: w.sub.Ref(), Member: w.member, Client: w.Client, Unpacked: true, Wait: pullWait,
		MaxMessages: uint32(min(messages, w.room())), MaxBytes: uint32(min(maxPullBytes, w.maxBytes-w.heldBytes)),
		Consumer: call.ConsumerPush, Detached: &call.Detached{Lease: w.lease()}}
	if w.contended && w.held == 0 {
		q.Wait = 0 // an empty response ends the turn
	}
	p.busy, p.accepted = true, 0
	e.Calls = append(e.Calls, &Call{Request: q, Wait: q.Wait})
}

func (w *Worker) pulled(now model.Mono, result *call.PullResult, err *model.Error) {
	p := &w.puller
	p.busy, p.drained = false, err != nil || len(result.Ranges) == 0
	if err != nil {
		p.retry.fail(now, err)
		if err.Reason != model.ReasonThrottled && (!err.Retryable() || p.retry.delay == maxRetry) {
			w.status.Blocked = "cannot read the subscription: " + err.Message
		}
		return
	}
	p.retry, w.status.Blocked = retryTimer{}, ""
	w.generation = max(w.generation, result.Generation)
	if result.Generation >= model.FirstGeneration(w.sub.ID+1) {
		w.Stop() // the name belongs to a new subscription, whose messages must not reach this endpoint
	}
	slicer, last := batch.Slicer{Unpack: w.unpack}, map[string]*Message{}
	for _, r := range result.Ranges {
		for _, view := range r.Batches {
			w.hold(now, result, r.Range, view, &slicer, last)
		}
	}
}

// hold takes the leased messages of one batch. last has the pull's latest message of each key.
func (w *Worker) hold(now model.Mono, result *call.PullResult, r call.Range, view batch.View, slicer *batch.Slicer,
	last map[string]*Message,
) {
	decoded, err := slicer.Messages(view, r.From, r.To)
	first := max(r.From, view.Base())
	for offset := first; offset < min(r.To, view.Next()); offset++ {
		m := &Message{PartitionOffset: call.PartitionOffset{Partition: r.Partition, Offset: offset},
			AppendTime: view.AppendTime(), Attempt: 1, generation: result.Generation, delivery: result.Delivery, leased: now}
		if offset == r.From {
			m.Attempt = r.Attempt
		}
		if err == nil {
			m.Message = decoded[offset-first]
		}
		w.held, w.heldBytes = w.held+1, w.heldBytes+m.Size()
		switch previous := last[string(m.Key)]; {
		case err != nil:
			text := fmt.Sprintf("partition %d: cannot decode the batch at offset %d: %v", r.Partition, view.Base(), err)
			w.status.recordError(now, text)
			w.settle(nack, m, text)
		case previous != nil:
			previous.next = m
		default:
			w.ready = append(w.ready, m)
		}
		if w.ordered(m) {
			last[string(m.Key)] = m
		}
	}
}
