package push

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// settleKind is a way to end a lease.
type settleKind uint8

const (
	ack    settleKind = iota
	nack              // uses an attempt, and the message waits for the backoff
	unsent            // does neither
	settleKinds
)

// settlement is the end of one lease, which the coordinator has not confirmed yet.
type settlement struct {
	call.PartitionOffset
	generation model.Generation
	delivery   uint64
	text       string     // of a nack
	expires    model.Mono // the lease has ended by then, unless a failover extended it
}

// settleQueue has one call in flight, so settlements that arrive meanwhile share the next.
type settleQueue struct {
	waiting []settlement
	busy    bool
	retry   retryTimer
	// lowestOnly limits the next ack to the lowest offset of each partition. It follows a throttled ack, whose
	// result does not say which offsets were applied, so that those would otherwise stay queued.
	lowestOnly bool
}

func (w *Worker) settle(kind settleKind, m *Message, text string) {
	w.heldBytes -= m.Size()
	q := &w.settlements[kind]
	q.waiting = append(q.waiting, settlement{m.PartitionOffset, m.generation, m.delivery, text, m.leased.Add(w.lease())})
}

func (w *Worker) flush(now model.Mono, e *Effects) {
	for kind := range settleKinds {
		q := &w.settlements[kind]
		if q.busy || len(q.waiting) == 0 {
			continue
		}
		if e.wakeAt(now, q.retry.at); now < q.retry.at {
			continue
		}
		if q.lowestOnly {
			slices.SortStableFunc(q.waiting, func(a, b settlement) int { return cmp.Compare(a.Offset, b.Offset) })
		}
		c, first, named := &Call{kind: kind}, q.waiting[0], map[model.Partition]bool{}
		q.waiting = slices.DeleteFunc(q.waiting, func(s settlement) bool {
			fits := s.generation == first.generation && s.text == first.text
			if q.lowestOnly && fits {
				fits = !named[s.Partition]
				named[s.Partition] = true
			}
			if fits {
				c.settles = append(c.settles, s)
			}
			return fits
		})
		c.Request, q.busy = w.settleRequest(kind, c.settles), true
		e.Calls = append(e.Calls, c)
	}
}

func (w *Worker) settleRequest(kind settleKind, settles []settlement) call.Client {
	offsets, deliveries := make([]call.PartitionOffset, len(settles)), make([]uint64, len(settles))
	for i, s := range settles {
		offsets[i], deliveries[i] = s.PartitionOffset, s.delivery
	}
	if kind == ack {
		return &call.Ack{Subscription: w.sub.Ref(), Member: w.member, Generation: settles[0].generation, Offsets: offsets}
	}
	return &call.Nack{Subscription: w.sub.Ref(), Member: w.member, Generation: settles[0].generation, Offsets: offsets,
		Deliveries: deliveries, Unsent: kind == unsent, Error: settles[0].text}
}

// settled repeats a call that may not have taken effect. That is safe, because a nack names its delivery.
// After any other error the messages are redelivered.
func (w *Worker) settled(now model.Mono, c *Call, result call.ClientResult, err *model.Error) {
	q := &w.settlements[c.kind]
	q.busy = false
	unconfirmed := c.settles
	if acked, ok := result.(*call.AckCallResult); ok && err == nil {
		failed := map[model.Partition]bool{}
		for _, r := range acked.Results {
			if r.Err != nil && r.Err.Retryable() {
				err, failed[r.Partition] = r.Err, true
			}
		}
		unconfirmed = nil
		for _, s := range c.settles {
			if failed[s.Partition] {
				unconfirmed = append(unconfirmed, s)
			}
		}
	}
	throttled := c.kind == ack && err != nil && err.Reason == model.ReasonThrottled
	q.lowestOnly = throttled && !q.lowestOnly
	w.held -= len(c.settles)
	if err == nil || !err.Retryable() && err.Code != model.DeadlineExceeded {
		q.retry = retryTimer{}
		return
	}
	if !q.lowestOnly {
		q.retry.fail(now, err)
	}
	w.held -= len(q.waiting)
	q.waiting = slices.DeleteFunc(append(unconfirmed, q.waiting...), func(s settlement) bool { return s.expires <= now })
	w.held += len(q.waiting)
}
