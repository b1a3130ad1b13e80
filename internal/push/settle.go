package push

import (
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
		c, first := &Call{kind: kind}, q.waiting[0]
		q.waiting = slices.DeleteFunc(q.waiting, func(s settlement) bool {
			fits := s.generation == first.generation && s.text == first.text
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
	if acked, ok := result.(*call.AckCallResult); ok && err == nil {
		for _, r := range acked.Results {
			if r.Err != nil && r.Err.Retryable() {
				err = r.Err
			}
		}
	}
	w.held -= len(c.settles)
	if err == nil || !err.Retryable() && err.Code != model.DeadlineExceeded {
		q.retry = retryTimer{}
		return
	}
	q.retry.fail(now, err)
	again := slices.DeleteFunc(c.settles, func(s settlement) bool { return s.expires <= now })
	q.waiting, w.held = append(again, q.waiting...), w.held+len(again)
}
