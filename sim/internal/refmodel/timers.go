package refmodel

import (
	"cmp"
	"slices"
	"time"
)

// timer is the end of leases or sessions that are due together.
type timer struct {
	Window
	kind      timerKind
	partition int    // of an ordered lease
	delivery  uint64 // likewise
}

type timerKind int

const (
	sessionTimer timerKind = iota
	leaseTimer
	detachedTimer
)

// advance returns the states that timers can lead to by some moment in now.
func (h *History) advance(from *state, now Window) []*state {
	states := []*state{from}
	for i := range from.subscriptions { // their timers are independent
		var reached []*state
		seen := map[string]bool{}
		for ; len(states) > 0; states = states[1:] {
			next, overdue := h.nextTimers(&states[0].subscriptions[i], now)
			if !overdue {
				reached = append(reached, states[0])
			}
			for _, due := range next {
				s := &step{state: states[0].clone(), history: h, now: Window{due[0].From, h.latest(due[0])}}
				s.fire(&s.subscriptions[i], due)
				s.settle(&s.subscriptions[i])
				if only := len(next)+len(states) == 2; only { // saves the cost of a key
					states = append(states, s.state)
				} else if !seen[s.key()] {
					states, seen[s.key()] = append(states, s.state), true
				}
			}
		}
		states = reached
	}
	return states
}

// nextTimers returns the sets of timers that can fire first by now, and whether one of them must.
func (h *History) nextTimers(d *sub, now Window) (next [][]timer, overdue bool) {
	timers, due, first := d.timers(), never, never
	for _, t := range timers {
		due, first = min(due, h.latest(t)), min(first, t.To+Slack)
	}
	if !d.shared() || d.settings.KeyOrdered {
		first = due // timers that a disturbance delays fire together, which equals another order
	}
	var leases []timer
	for _, t := range timers {
		if t.From <= min(first, now.To) && !h.awaitsLeader(t, now) {
			if next = append(next, []timer{t}); t.kind == leaseTimer {
				leases = append(leases, t)
			}
		}
	}
	slices.SortStableFunc(leases, func(a, b timer) int { return cmp.Compare(a.From, b.From) })
	for n := 2; d.settings.KeyOrdered && n <= len(leases); n++ {
		next = append(next, leases[:n]) // one after another, each could release messages of the others
	}
	return next, due < now.From
}

// awaitsLeader reports whether no coordinator has led since a timer became due.
func (h *History) awaitsLeader(t timer, now Window) bool {
	return slices.ContainsFunc(h.Leaderless, func(w Window) bool { return w.From < t.From && now.To <= w.To })
}

func (h *History) latest(t timer) time.Duration { return h.deadline(t.To+Slack, Slack) }

func (d *sub) timers() (timers []timer) {
	add := func(t timer) {
		if t.From < never && !slices.Contains(timers, t) {
			timers = append(timers, t)
		}
	}
	for i := range d.members {
		add(d.sessionTimer(&d.members[i]))
	}
	d.each(func(p, _ int, m *message) { add(d.leaseTimer(p, m)) })
	return timers
}

var noTimer = timer{Window: Window{never, never}}

// sessionTimer returns the end of a member's session. A pull in progress renews it.
func (d *sub) sessionTimer(m *member) timer {
	if d.pullOf(m.id) != nil {
		return noTimer
	}
	w := m.heard.add(d.settings.SessionTimeout)
	return timer{Window: Window{w.From, max(w.To, d.changed)}, kind: sessionTimer}
}

func (d *sub) leaseTimer(p int, m *message) timer {
	switch part := &d.partitions[p]; {
	case d.unknown || m.holder == 0 || m.ackState == ackHeld:
		return noTimer
	case m.detached:
		return timer{Window: m.deadline, kind: detachedTimer}
	case d.shared():
		return timer{Window: m.deadline, kind: leaseTimer}
	case part.inherited:
		w := Window{max(m.deadline.From, m.extended.From), max(m.deadline.To, part.extendedTo)}
		return timer{w, leaseTimer, p, m.delivery}
	}
	return timer{m.deadline, leaseTimer, p, m.delivery}
}

func (s *step) fire(d *sub, timers []timer) {
	d.contend()
	if timers[0].kind == sessionTimer {
		for _, m := range slices.Clone(d.members) {
			if d.sessionTimer(&m) == timers[0] {
				s.endSession(d, m.id, true)
			}
		}
		return
	}
	due := make([][]int, len(d.partitions))
	d.each(func(p, offset int, m *message) {
		if slices.Contains(timers, d.leaseTimer(p, m)) {
			due[p] = append(due[p], offset)
		}
	})
	for p, offsets := range due {
		if !d.shared() {
			offsets = offsets[:min(1, len(offsets))] // the others return with the first
		}
		for _, offset := range offsets {
			s.failAttempt(d, p, offset, timedOut, d.partitions[p].messages[offset].detached, 0)
		}
		s.release(d, p, offsets)
	}
}

// failAttempt counts a failed delivery. After a nack, the message waits for the delay or the backoff.
func (s *step) failAttempt(d *sub, p, offset int, why failure, nacked bool, delay time.Duration) {
	part := &d.partitions[p]
	m := &part.messages[offset]
	m.attempts++
	if m.failure = why; !d.exhausted(m) {
		m.failure.text = ""
	}
	part.returned++
	part.expired = part.expired || !nacked
	if m.nacked, m.notBefore = nacked, (Window{}); nacked && delay == 0 {
		m.notBefore = s.now.add(d.backoff(m.attempts))
	} else if nacked {
		m.notBefore = s.now.add(delay)
	}
}

// failover restarts the sessions and ack deadlines. Delays and long extensions continue.
func (s *step) failover() {
	for i := range s.subscriptions {
		d := &s.subscriptions[i]
		restarted := s.now.add(d.settings.AckDeadline)
		// A node that has just restarted can lead the coordinator before it has applied the update again.
		if s.now.From-d.changed < time.Second {
			restarted.To = max(restarted.To, s.now.To+d.formerAckDeadline)
		}
		d.reassigned = s.now.To
		if len(d.members) > 0 {
			d.unreported = restarted.To
			d.inherited = s.now.To
		}
		d.each(func(_, _ int, m *message) {
			if !d.shared() {
				m.lease = lease{}
			} else if m.holder != 0 {
				m.deadline = Window{max(restarted.From, m.extended.From), max(restarted.To, m.extended.To)}
				m.counted = false
			}
		})
		for p := 0; p < len(d.partitions) && !d.shared(); p++ {
			part := &d.partitions[p]
			part.delivered, part.cursorRun = 0, cursorRun{inherited: part.owner != "", extendedTo: part.extendedTo}
		}
		for k := range d.members {
			m := &d.members[k]
			m.heard, m.started, m.sequence = s.now, 0, 0
			if !d.shared() {
				m.recorded = 0
			}
			if p := d.pullOf(m.id); p != nil {
				m.unsure, p.owed = true, false
			}
		}
	}
}

// settle derives what follows for a subscription from a step, without another event.
func (s *step) settle(d *sub) {
	s.markFiltered(d)
	s.startDeadLetters(d)
	s.releaseHeldAcks(d)
	if d.even() {
		d.uneven = never
	} else {
		d.uneven = min(d.uneven, s.now.From)
	}
	for k := range d.pulls {
		s.updateReady(d, &d.pulls[k])
	}
}

// checkOverdue completes or rejects what had to happen before this step.
func (s *step) checkOverdue() {
	s.checkReleased()
	for i := range s.subscriptions {
		d := &s.subscriptions[i]
		s.finishDeadLetters(d)
		s.checkShares(d)
		for _, p := range d.pulls {
			// A waiting pull notices new settings and partitions within a second.
			due := max(p.ready, d.changed+time.Second) + wakeDelay
			expect(s.now.From <= s.history.deadline(due, time.Second+wakeDelay),
				"the pull that %s sent to %s at %v could have returned since %v", p.member, d.ref, p.call.From, p.ready)
		}
	}
}

// wakeDelay bounds how long a waiting pull misses a message. Its turn in shared mode takes up to 250 ms.
const wakeDelay = 250*time.Millisecond + 2*Slack
