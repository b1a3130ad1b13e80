package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A pull with nothing to get is held here until there is something: acks make
// room, a partition is assigned, messages come back or a pause ends. So nobody
// has to ask again and again, and who may go on does so at once.

// linger holds a pull that has nothing to get, unless its wait is over, or half
// of what may be held is held for such pulls already. False: it is to be answered.
func (m *Machine) linger(
	h group.Host, w *wait, mb *state.Member, ls *leadSubscription, resp *call.Granted, session time.Duration,
) bool {
	req := w.req.(*call.Grant)
	if resp.Replay || len(resp.Ranges) > 0 || resp.Idle != nil {
		return false
	}
	now, patience := h.Now(), req.Wait
	if w.queued && patience <= 0 {
		patience = reservationTimeout
	}
	if patience <= 0 || !m.mayLinger(w, now) {
		ls.emptyAt = now
		return false
	}
	if w.until == 0 {
		w.until, w.session = now.Add(min(patience, session/3, maxLinger)), mb.Joined()
	}
	if resp.WaitLimit > 0 && req.Wait > 0 {
		w.until = min(w.until, now.Add(resp.WaitLimit))
	}
	m.enqueue(h, w, ls)
	return true
}

// enqueue holds a request until w.until. It is served again whenever messages may be available.
func (m *Machine) enqueue(h group.Host, w *wait, ls *leadSubscription) {
	m.hold(w)
	m.requeue(h, w, ls, min(w.until, m.nextChance(h, m.state.Subscription(w.id))))
}

// requeue appends a held request to the queue, which is looked at again no later than at.
func (m *Machine) requeue(h group.Host, w *wait, ls *leadSubscription, at model.Mono) {
	ls.lingering = append(ls.lingering, w)
	m.lead.lingering++
	ls.nextDeadline = min(ls.nextDeadline, at)
	m.note(h, at)
}

// mayLinger reports whether a pull can start or continue to wait.
func (m *Machine) mayLinger(w *wait, now model.Mono) bool {
	if w.until == 0 {
		return m.lead.lingering < m.config.Waiting/2
	}
	return now < w.until
}

// wake looks whether pulls that wait have something to get by now.
func (m *Machine) wake(h group.Host, id model.SubscriptionID) {
	ls := m.lead.subscriptions[id]
	if ls == nil || len(ls.lingering) == 0 {
		return
	}
	waits := ls.lingering
	ls.lingering = nil
	m.lead.lingering -= len(waits)
	var elsewhere []model.SubscriptionID
	var stalled stalledScopes
	now := h.Now()
	for _, w := range waits {
		if w.gone {
			continue
		}
		// Without key order, the reservations that hold one queued pull back hold those behind it too.
		// They end with another wake, so serving the whole queue now would only cost time.
		if stalled.holdsBack(w, now) {
			m.requeue(h, w, ls, w.until)
			continue
		}
		m.serve(h, w)
		if n := len(ls.lingering); w.queued && n > 0 && ls.lingering[n-1] == w && !m.state.Subscription(id).Keyed() {
			stalled = append(stalled, w.req.(*call.Grant).Scope)
		}
		if w.parked && w.id != id && !slices.Contains(elsewhere, w.id) {
			elsewhere = append(elsewhere, w.id) // its name means another subscription by now
		}
	}
	for _, other := range elsewhere {
		m.advance(h, other)
	}
}

// lingerEnd is when a pull that waits has to be looked at: when its wait ends, or
// a pause does.
func (m *Machine) lingerEnd(h group.Host, st *state.Subscription, ls *leadSubscription) model.Mono {
	at := model.Never
	for _, w := range ls.lingering {
		at = min(at, w.until)
	}
	if at == model.Never {
		return at
	}
	return min(at, m.nextChance(h, st))
}

// nextChance returns when the passing of time may next give a waiting pull messages.
func (m *Machine) nextChance(h group.Host, st *state.Subscription) model.Mono {
	return min(m.delivery(st).nextChance(h), m.scope(st).nextRetry(h.Now()))
}

// endedStream refuses a pull of a stream whose pull before it is not known: to
// go on from the cursors would send again, unasked, what the client holds.
func endedStream(st *state.Subscription, req *call.Grant, unknown bool) *model.Error {
	if unknown {
		return model.Reasoned(model.Aborted, model.ReasonStreamEnded, commitTime,
			"the coordinator of %s moved, or the session of member %q ended: open the stream again; "+
				"unacknowledged messages will be redelivered", st.Ref(), req.Member)
	}
	return model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0,
		"another pull by member %q of %s took over from this stream: give each stream a unique member name, "+
			"or reopen this one", req.Member, st.Ref())
}
