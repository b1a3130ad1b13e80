package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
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
	run       *progressRun
	member    *progressMember
	slowdown  int // the factor of its job lengths
	isLeaving bool
	isDead    bool
}

func (w *workerState) state() *workerState { return w }

// worker runs handlers as the Go client's Run and RunBatch do, with the default options, and reports to the monitor.
type worker struct {
	workerState
	session *session.Consumer

	queued  []queuedMessage // taken from the session, in order of arrival
	recalls uint64          // session.Consumer.Recalls when queued was last pruned
	running []*workerCall
	wakeAt  model.Mono // of the earliest timer
}

type queuedMessage struct {
	session.Delivery
	truth *progressMessage
	lane  lane
}

// lane names messages that a worker handles one call at a time. The zero value imposes no order.
type lane struct {
	isOrdered bool
	partition model.Partition
	key       string
}

type workerCall struct {
	messages []queuedMessage
	began    model.Mono
	truth    *progressCall
}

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
	return w
}

func (w *worker) laneOf(d *session.Delivery) lane {
	s := &w.run.plan.settings
	switch {
	case s.Mode != model.ModeShared, s.KeyOrdered && w.member.MaxBatch > 0:
		return lane{isOrdered: true, partition: d.Partition}
	case s.KeyOrdered:
		return lane{isOrdered: true, partition: d.Partition, key: string(d.Message.Key)}
	}
	return lane{}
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
	s.AssignmentChanges()
	s.Cancels()
	w.interruptOverdueCalls()
	switch {
	case !w.isLeaving:
		w.takeMessages()
		w.startCalls()
	case len(w.running) == 0:
		s.Leave(r.now())
	}
	for _, send := range s.Poll(r.now()) {
		r.Call(r.anyNode(), string(w.member.ID), send.Call, send.Deadline, func(result call.ClientResult, err *model.Error) {
			s.Done(r.now(), send.ID, result, err)
			w.step()
		})
	}
	w.isDead = s.Left()
	w.pruneQueue()
	w.armTimer()
}

func (w *worker) armTimer() {
	at := w.session.Next()
	for _, c := range w.running {
		at = min(at, w.deadlineOf(c))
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

func (w *worker) takeMessages() {
	w.pruneQueue()
	for _, d := range w.session.Take(0) {
		m := queuedMessage{Delivery: d, truth: w.run.monitor.Message(d.Partition, d.Offset), lane: w.laneOf(&d)}
		w.member.Receive(m.truth)
		w.queued = append(w.queued, m)
	}
}

// pruneQueue removes the messages that were recalled or given back.
func (w *worker) pruneQueue() {
	if w.recalls == w.session.Recalls() {
		return
	}
	w.recalls = w.session.Recalls()
	w.queued = slices.DeleteFunc(w.queued, func(m queuedMessage) bool {
		counts := w.session.Begin(m.Delivery)
		if !counts {
			w.member.Drop(m.truth)
		}
		return !counts
	})
}

func (w *worker) startCalls() {
	for len(w.running) < w.member.Handlers {
		messages := w.nextBatch()
		if len(messages) == 0 {
			return
		}
		admitted, isPostponed := w.admit(messages)
		if isPostponed {
			w.queued = slices.Insert(w.queued, 0, admitted...)
			return
		}
		if len(admitted) > 0 {
			w.startCall(admitted)
		}
	}
}

// nextBatch removes the messages of the next call from the queue.
func (w *worker) nextBatch() (batch []queuedMessage) {
	isBlocked := map[lane]bool{}
	for _, c := range w.running {
		for i := range c.messages {
			isBlocked[c.messages[i].lane] = true
		}
	}
	room := max(w.member.MaxBatch, 1)
	kept, seen := 0, 0
	for ; seen < len(w.queued) && len(batch) < room; seen++ {
		m := &w.queued[seen]
		isFree := !m.lane.isOrdered || !isBlocked[m.lane]
		if !isFree {
			w.queued[kept] = *m
			kept++
			continue
		}
		room = min(room, m.BatchLimit(w.session.BatchFloor()))
		if len(batch) >= room {
			break
		}
		batch = append(batch, *m)
	}
	// Moving the few messages that were passed over is cheaper than moving the rest.
	copy(w.queued[seen-kept:], w.queued[:kept])
	w.queued = w.queued[seen-kept:]
	return batch
}

// admit returns the messages that still count. A batch is postponed as a whole.
func (w *worker) admit(messages []queuedMessage) (counting []queuedMessage, isPostponed bool) {
	now := w.run.now()
	for i := range messages {
		m := &messages[i]
		switch w.session.Start(now, &m.Delivery) {
		case session.Admitted:
			counting = append(counting, *m)
		case session.Skipped:
			w.member.Drop(m.truth)
		case session.Postponed:
			for j := range counting {
				w.session.Interrupt(now, &counting[j].Delivery)
			}
			return append(counting, messages[i:]...), true
		}
	}
	return counting, false
}

func (w *worker) startCall(messages []queuedMessage) {
	r := w.run
	truths := make([]*progressMessage, len(messages))
	for i := range messages {
		truths[i] = messages[i].truth
	}
	c := &workerCall{messages: messages, began: r.now(), truth: w.member.Start(truths...)}
	w.running = append(w.running, c)
	w.session.BeginCall(c.began)
	hasBad := slices.ContainsFunc(truths, func(m *progressMessage) bool { return m.IsBad })
	willFail := hasBad || r.monitor.inOutage() || w.member.IsBroken()
	r.Trace.Say(r.Loop.Now, string(w.member.ID), world.KindClient, "starts %v: batch=%d attempt=%d fails=%v buffered=%d",
		truths[0], len(truths), messages[0].Attempt, willFail, len(w.queued))
	r.Loop.After(r.drawCallTime(willFail)*time.Duration(w.slowdown), func() {
		if slices.Contains(w.running, c) {
			w.finishCall(c, willFail || r.monitor.inOutage())
			w.step()
		}
	})
}

func (w *worker) finishCall(c *workerCall, hasFailed bool) {
	now := w.run.now()
	if !hasFailed {
		w.endCall(c, progressSucceeded)
		for i := range c.messages {
			w.session.Processed(now, c.messages[i].Delivery)
		}
		return
	}
	w.endCall(c, progressFailed)
	for i := range c.messages {
		m := &c.messages[i]
		w.session.NackWith(now, m.Delivery, 0, call.NackDetail{Error: "the handler failed"})
	}
}

func (w *worker) endCall(c *workerCall, outcome progressOutcome) {
	w.running = slices.DeleteFunc(w.running, func(other *workerCall) bool { return other == c })
	w.session.EndCall(w.run.now(), c.began, len(c.messages))
	c.truth.End(outcome)
	if outcome == progressSucceeded || outcome == progressFailed {
		ds := make([]*session.Delivery, len(c.messages))
		for i := range c.messages {
			ds[i] = &c.messages[i].Delivery
		}
		w.session.EndBatch(ds, outcome == progressFailed)
	}
}

func (w *worker) deadlineOf(c *workerCall) model.Mono {
	deadline := model.Never
	for i := range c.messages {
		deadline = min(deadline, w.session.HandlerDeadline(&c.messages[i].Delivery))
	}
	return deadline
}

func (w *worker) interruptOverdueCalls() {
	now := w.run.now()
	for _, c := range slices.Clone(w.running) {
		if w.deadlineOf(c) > now {
			continue
		}
		w.endCall(c, progressInterrupted)
		for i := range c.messages {
			w.session.Interrupt(now, &c.messages[i].Delivery)
		}
		w.queued = slices.Insert(w.queued, 0, c.messages...)
	}
}

// leave ends the session after the running calls, as Shutdown does.
func (w *worker) leave() {
	w.isLeaving = true
	w.member.Leave()
	var running []session.Delivery
	for _, c := range w.running {
		for i := range c.messages {
			running = append(running, c.messages[i].Delivery)
		}
	}
	w.session.Drain(w.run.now(), running)
	w.step()
}

// crash stops the worker without a word to the cluster.
func (w *worker) crash() {
	w.isDead = true
	w.member.Crash()
	for len(w.running) > 0 {
		w.endCall(w.running[0], progressInterrupted)
	}
}
