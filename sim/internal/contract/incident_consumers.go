package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// This file has the consumers of an incident. Each runs in steps, and calls the incident's handler.

// job is a running handler.
type job struct {
	session.Delivery
	behavior
	started time.Duration
}

func (j *job) at() call.PartitionOffset {
	return call.PartitionOffset{Partition: j.Partition, Offset: j.Offset}
}

func isThrottledAck(q call.Client, err *model.Error) bool {
	_, isAck := q.(*call.Ack)
	return isAck && err != nil && err.Reason == model.ReasonThrottled
}

// nativeConsumer runs handlers as the Go client's Run does.
type nativeConsumer struct {
	in          *incident
	session     *session.Consumer
	concurrency int
	queued      []session.Delivery
	running     []*job
}

func (in *incident) newNativeConsumer(name string, concurrency int) *nativeConsumer {
	return &nativeConsumer{in: in, concurrency: concurrency, session: session.NewConsumer(session.ConsumerConfig{
		Subscription: sub, Member: model.MemberID(name),
		Seed: in.rand.Uint64(), Wait: time.Second,
		Shared: in.settings.Mode == model.ModeShared, KeyOrdered: in.settings.KeyOrdered,
		MaxBuffered: random.Pick(in.rand, 20, 2000), Concurrency: concurrency, Handover: true,
		SessionTimeout: in.settings.SessionTimeout, TryTimeout: time.Second,
	})}
}

func (w *nativeConsumer) step() {
	in, s := w.in, w.session
	s.AssignmentChanges()
	s.Cancels()
	w.running = slices.DeleteFunc(w.running, w.tryToEnd)
	w.startJobs()
	if s.Next() > in.now() {
		return
	}
	for _, send := range s.Poll(in.now()) {
		in.Call(in.anyNode(), "consumer", send.Call, send.Deadline, func(result call.ClientResult, err *model.Error) {
			in.wasAckThrottled = in.wasAckThrottled || isThrottledAck(send.Call, err)
			s.Done(in.now(), send.ID, result, err)
		})
	}
}

func (w *nativeConsumer) tryToEnd(j *job) bool {
	in, s := w.in, w.session
	switch {
	case s.HandlerDeadline(&j.Delivery) <= in.now():
		s.Interrupt(in.now(), &j.Delivery)
		w.queued = slices.Insert(w.queued, 0, j.Delivery)
	case !in.hasEnded(j):
		return false
	case j.err != "" || j.delay > 0:
		s.NackWith(in.now(), j.Delivery, j.delay, call.NackDetail{Error: j.err})
	default:
		in.succeeded(j)
		s.Processed(in.now(), j.Delivery)
	}
	return true
}

func (w *nativeConsumer) startJobs() {
	isBusy := map[string]bool{}
	for _, j := range w.running {
		isBusy[w.in.orderOf(&j.Delivery)] = true
	}
	w.queued = append(w.queued, w.session.Take(0)...)
	waiting := w.queued[:0]
	for _, d := range w.queued {
		order := w.in.orderOf(&d)
		if len(w.running) == w.concurrency || isBusy[order] {
			waiting = append(waiting, d)
			continue
		}
		switch w.session.Start(w.in.now(), &d) {
		case session.Admitted:
			isBusy[order] = true
			w.running = append(w.running, w.in.startJob(d))
		case session.Postponed:
			isBusy[order] = true
			waiting = append(waiting, d)
		case session.Skipped:
		}
	}
	w.queued = waiting
}

// detachedConsumer pulls one message at a time without a session, as a Pub/Sub client's unary pull does.
type detachedConsumer struct {
	in       *incident
	member   model.MemberID
	busy     bool // with a pull, an ack or a nack
	running  *job
	delivery uint64
	extendAt time.Duration
}

const detachedLease = 6 * time.Second

func (w *detachedConsumer) step() {
	in, j := w.in, w.running
	switch {
	case w.busy:
	case j == nil:
		w.pull()
	case in.hasEnded(j):
		w.settle(j)
	case in.Loop.Now >= w.extendAt:
		w.extendAt = in.Loop.Now + detachedLease/6
		q := &call.ExtendLease{Subscription: sub, Member: w.member, Generation: j.Generation,
			Offsets: positions{j.at()}, Deliveries: []uint64{w.delivery}, Extension: detachedLease}
		in.Call(in.anyNode(), "consumer", q, time.Second, func(call.ClientResult, *model.Error) {})
	}
}

func (w *detachedConsumer) call(q call.Client, then func(call.ClientResult)) {
	w.busy = true
	w.in.Call(w.in.anyNode(), "consumer", q, 2*time.Second, func(result call.ClientResult, err *model.Error) {
		w.busy = false
		w.repeatIfThrottled(q, err)
		if err == nil {
			then(result)
		}
	})
}

// repeatIfThrottled repeats an ack while the consumer goes on, as the manual asks and the Pub/Sub listener does.
func (w *detachedConsumer) repeatIfThrottled(q call.Client, err *model.Error) {
	in := w.in
	if in.stopped || !isThrottledAck(q, err) {
		return
	}
	in.wasAckThrottled = true
	in.Loop.After(5*stepInterval, func() {
		in.Call(in.anyNode(), "consumer", q, 2*time.Second, func(_ call.ClientResult, err *model.Error) {
			w.repeatIfThrottled(q, err)
		})
	})
}

func (w *detachedConsumer) pull() {
	q := &call.Pull{Subscription: sub, Member: w.member, MaxMessages: 1, Wait: time.Second,
		Detached: &call.Detached{Lease: detachedLease}}
	w.call(q, func(result call.ClientResult) {
		r := result.(*call.PullResult)
		if len(r.Ranges) == 0 || w.in.stopped {
			return
		}
		var d session.Delivery
		d.Partition, d.Offset, d.Generation = r.Ranges[0].Partition, r.Ranges[0].From, r.Generation
		w.running, w.delivery = w.in.startJob(d), r.Delivery
		w.extendAt = w.in.Loop.Now + detachedLease/6
	})
}

func (w *detachedConsumer) settle(j *job) {
	w.running = nil
	var q call.Client = &call.Nack{Subscription: sub, Member: w.member, Generation: j.Generation,
		Offsets: positions{j.at()}, Deliveries: []uint64{w.delivery}, Delay: j.delay, Error: j.err}
	if j.err == "" && j.delay == 0 {
		w.in.succeeded(j)
		q = &call.Ack{Subscription: sub, Member: w.member, Generation: j.Generation, Offsets: positions{j.at()}}
	}
	w.call(q, func(call.ClientResult) {})
}

// startConsumers starts consumers with so many handlers in all.
func (in *incident) startConsumers(handlers int) {
	if in.settings.Mode == model.ModeShared && in.coin() {
		in.hasDetached = true
		for i := range handlers {
			w := &detachedConsumer{in: in, member: model.MemberID(fmt.Sprint("worker-", i))}
			in.every(stepInterval, w.step)
		}
		return
	}
	members := min(handlers, 1+in.rand.IntN(2))
	for i := range members {
		in.every(stepInterval, in.newNativeConsumer(fmt.Sprint("worker-", i), handlers/members).step)
	}
}
