package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/sim/internal/clientlib"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// progressWorker is a consumer in a progress run.
type progressWorker interface {
	state() *workerState
	// step does all that is due.
	step()
	// leave stops it gracefully, and crash without a word to the cluster.
	leave()
	crash()
}

// workerState is what every kind of worker has.
type workerState struct {
	run      *progressRun
	member   *progressMember
	slowdown int // the factor of its job lengths
	isDead   bool
}

func (w *workerState) state() *workerState { return w }

// runHandler is the application. It calls done when the handler returns, unless the worker is dead by then.
func (w *workerState) runHandler(messages []*progressMessage, done func(progressOutcome)) *progressCall {
	r := w.run
	c := w.member.Start(messages...)
	hasBad := slices.ContainsFunc(messages, func(m *progressMessage) bool { return m.IsBad })
	willFail := hasBad || r.monitor.inOutage() || w.member.IsBroken()
	r.Trace.Say(r.Loop.Now, string(w.member.ID), world.KindClient, "starts %v: batch=%d fails=%v", messages[0],
		len(messages), willFail)
	r.Loop.After(r.drawCallTime(willFail)*time.Duration(w.slowdown), func() {
		switch {
		case w.isDead:
		case willFail || r.monitor.inOutage():
			done(progressFailed)
		default:
			done(progressSucceeded)
		}
	})
	return c
}

func (w *workerState) crash() {
	w.isDead = true
	w.member.Crash()
	for len(w.member.calls) > 0 {
		w.member.calls[0].End(progressInterrupted)
	}
}

// worker is a Go client with the default options, which reports to the monitor.
type worker struct {
	workerState
	session  *session.Consumer
	handlers clientlib.Handlers[*progressCall]
	wakeAt   model.Mono // of the earliest timer
}

type workerCall = clientlib.Call[*progressCall]

func (r *progressRun) newWorker(cfg progressMemberConfig, slowdown int) *worker {
	s := &r.plan.settings
	w := &worker{workerState: workerState{run: r, member: r.monitor.Join(cfg), slowdown: slowdown}, wakeAt: model.Never}
	w.session = session.NewConsumer(session.ConsumerConfig{
		Subscription:   sub,
		Member:         cfg.ID,
		Seed:           r.rand.Uint64(),
		Shared:         s.Mode == model.ModeShared,
		KeyOrdered:     s.KeyOrdered,
		SessionTimeout: min(s.SessionTimeout, s.AckDeadline),
		Concurrency:    cfg.Handlers,
		Handover:       true,
		Prefetch:       !cfg.KeepsPrefetched,
	})
	if cfg.MaxBatch > 0 {
		w.session.HandleBatchesOf(cfg.MaxBatch)
	}
	w.session.SetMaxAttempts(s.MaxAttempts)
	w.handlers = clientlib.Handlers[*progressCall]{
		Session:     w.session,
		Concurrency: cfg.Handlers,
		MaxBatch:    cfg.MaxBatch,
		Shared:      s.Mode == model.ModeShared,
		KeyOrdered:  s.KeyOrdered,
		Start:       w.startCall,
		Interrupted: func(c *workerCall) { c.Record.End(progressInterrupted) },
		Received:    func(d *session.Delivery) { w.member.Receive(w.truthOf(d)) },
		Dropped:     func(d *session.Delivery) { w.member.Drop(w.truthOf(d)) },
	}
	return w
}

func (w *worker) truthOf(d *session.Delivery) *progressMessage {
	return w.run.monitor.Message(d.Partition, d.Offset)
}

// step does all that is due. It follows every response, timer and end of a call.
func (w *worker) step() {
	if w.isDead {
		return
	}
	r, s := w.run, w.session
	if err := s.Err(); err != nil {
		r.Violate(r.name, "%s has stopped: %v", w.member.ID, err)
		return
	}
	s.Cancels()
	w.handlers.Prune()
	w.handlers.Step(r.now())
	for _, send := range s.Poll(r.now()) {
		r.Call(r.anyNode(), string(w.member.ID), send.Call, send.Deadline, func(result call.ClientResult, err *model.Error) {
			s.Done(r.now(), send.ID, result, err)
			w.step()
		})
	}
	w.isDead = s.Left()
	w.handlers.Prune()
	w.armTimer()
}

func (w *worker) armTimer() {
	at := w.session.Next()
	for _, c := range w.handlers.Running {
		at = min(at, w.handlers.Deadline(c))
	}
	if at >= w.wakeAt {
		return
	}
	w.wakeAt = at
	w.run.Loop.After(at.Sub(w.run.now()), func() {
		if w.wakeAt == at {
			w.wakeAt = model.Never
			w.step()
		}
	})
}

func (w *worker) startCall(c *workerCall) {
	r := w.run
	truths := make([]*progressMessage, len(c.Messages))
	for i := range c.Messages {
		truths[i] = w.truthOf(&c.Messages[i])
	}
	c.Record = w.runHandler(truths, func(outcome progressOutcome) {
		if w.handlers.End(r.now(), c) {
			w.finishCall(c, outcome)
			w.step()
		}
	})
}

func (w *worker) finishCall(c *workerCall, outcome progressOutcome) {
	c.Record.End(outcome)
	ds := make([]*session.Delivery, len(c.Messages))
	for i := range c.Messages {
		ds[i] = &c.Messages[i]
	}
	w.session.EndBatch(ds, outcome == progressFailed)
	for _, d := range c.Messages {
		if outcome == progressFailed {
			w.session.NackWith(w.run.now(), d, 0, call.NackDetail{Error: "the handler failed"})
		} else {
			w.session.Processed(w.run.now(), d)
		}
	}
}

func (w *worker) leave() {
	w.member.Leave()
	w.handlers.Leave(w.run.now())
	w.step()
}
