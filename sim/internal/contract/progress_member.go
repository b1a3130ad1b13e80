package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// progressMemberConfig describes a consumer.
type progressMemberConfig struct {
	ID       model.MemberID
	Handlers int
	// MaxBatch is the most messages in one call; 0: it takes no batches.
	MaxBatch int
	// KeepsPrefetched marks a client that prefetches by count and gives nothing back, as other people's clients do.
	KeepsPrefetched bool
	// IsForeign marks another system's library. It also knows of no pause, and keeps its messages until it has exited.
	IsForeign bool
}

// progressMember is a consumer's true state.
type progressMember struct {
	progressMemberConfig
	monitor     *progressMonitor
	calls       []*progressCall
	hasLeft     bool
	keeps       bool // it has what it has prefetched, and gives none of it back
	isBroken    bool
	failedCalls int // since its last success
	// succeededFrom is the latest time at which it has received a message with which it then succeeded.
	succeededFrom    time.Duration
	retries          []time.Duration // when it has received its latest ones from an open breaker
	retrySucceededAt time.Duration
	exitedAt         time.Duration

	longestCall time.Duration
	accountedAt time.Duration
	// idleTime is the time since the last check during which a handler was idle.
	idleTime time.Duration
	// starvedSince is when it last had a call, or no work was waiting for it.
	starvedSince time.Duration
}

// progressCall is a running handler.
type progressCall struct {
	// HasLostLock says that the broker cannot count the call as a success, whatever its outcome.
	HasLostLock bool

	member   *progressMember
	messages []*progressMessage
	began    time.Duration
}

// progressOutcome is how a call ends.
type progressOutcome int

// The outcomes.
const (
	progressSucceeded progressOutcome = iota
	progressFailed
	progressInterrupted // its messages stay with the member
)

// Join adds a member.
func (m *progressMonitor) Join(cfg progressMemberConfig) *progressMember {
	now := m.cfg.Now()
	member := &progressMember{progressMemberConfig: cfg, monitor: m, accountedAt: now, starvedSince: now,
		keeps: cfg.KeepsPrefetched || cfg.IsForeign}
	m.members = append(m.members, member)
	return member
}

// Leave reports that the member starts no more calls. Its running ones must still be ended.
func (w *progressMember) Leave() {
	w.hasLeft = true
	w.keeps = w.IsForeign
	w.monitor.hasOtherTrouble = true
	w.monitor.members = slices.DeleteFunc(w.monitor.members, func(other *progressMember) bool { return other == w })
}

// Exit reports that a foreign member which has left has closed its connection.
func (w *progressMember) Exit() {
	w.keeps = false
	w.exitedAt = w.monitor.cfg.Now()
}

// Crash is Leave without a word to the cluster, which then waits for the session to end.
func (w *progressMember) Crash() {
	m := w.monitor
	w.Leave()
	w.Exit()
	m.crashedUntil = m.cfg.Now() + m.cfg.Settings.SessionTimeout
	for msg := range m.Unsettled {
		if msg.holder == w {
			msg.crashes++
		}
	}
	m.unhealthyUntil(m.crashedUntil)
}

// Break reports that every call of this member fails from now on.
func (w *progressMember) Break() { w.isBroken = true }

// Recover ends Break.
func (w *progressMember) Recover() { w.isBroken = false }

// IsBroken reports whether every call of this member fails.
func (w *progressMember) IsBroken() bool { return w.isBroken }

// Receive reports that a message has entered the member's buffer.
func (w *progressMember) Receive(msg *progressMessage) {
	msg.holder = w
	if msg.order != nil && w.IsForeign {
		msg.order.buffered = append(msg.order.buffered, buffered{w, msg})
	}
	msg.receivedAt = w.monitor.cfg.Now()
}

// Drop reports that a message has left the member's buffer without a call.
func (w *progressMember) Drop(msg *progressMessage) {
	if msg.holder == w {
		msg.holder = nil
	}
	if msg.order == nil {
		return
	}
	if i := slices.Index(msg.order.buffered, buffered{w, msg}); i >= 0 {
		msg.order.buffered = slices.Delete(msg.order.buffered, i, i+1)
	}
}

// account brings idleTime up to date.
func (w *progressMember) account() {
	now := w.monitor.cfg.Now()
	if len(w.calls) < w.Handlers {
		w.idleTime += now - w.accountedAt
	}
	if len(w.calls) > 0 {
		w.starvedSince = now
	}
	w.accountedAt = now
}

// Start reports a call of a handler.
func (w *progressMember) Start(messages ...*progressMessage) *progressCall {
	m := w.monitor
	w.account()
	c := &progressCall{member: w, messages: messages, began: m.cfg.Now()}
	w.calls = append(w.calls, c)
	for _, msg := range messages {
		msg.running++
		msg.waited = 0
		// A repeated delivery can fail, and then holds up its partition or key again. A copy that the broker has taken
		// back cannot: its member has only not heard of that yet.
		if msg.holder == w {
			msg.isHandled = false
		}
		log := &m.logs[msg.Partition]
		log.settledBelow = min(log.settledBelow, msg.Offset)
		if msg.order != nil {
			msg.order.running++
		}
	}
	m.calls = append(m.calls, c)
	m.checkPause(c)
	m.checkRetryRate(c)
	return c
}

// End reports the end of the call.
func (c *progressCall) End(outcome progressOutcome) {
	w, m := c.member, c.member.monitor
	now := m.cfg.Now()
	w.account()
	w.calls = slices.DeleteFunc(w.calls, func(other *progressCall) bool { return other == c })
	w.longestCall = max(w.longestCall, now-c.began)
	m.recordEnd(c, outcome)
	for _, msg := range c.messages {
		msg.running--
		if msg.order != nil {
			msg.order.running--
		}
		switch outcome {
		case progressSucceeded:
			msg.isHandled = true
			m.noteSuccess(w, msg)
			if msg.failures > 0 {
				w.retrySucceededAt = now
			}
			w.Drop(msg)
		case progressFailed:
			m.noteFailure(c, msg)
			w.Drop(msg)
		case progressInterrupted:
		}
	}
	if outcome == progressFailed {
		w.failedCalls++
		m.hasOtherTrouble = m.hasOtherTrouble || !w.isBroken
		m.checkFailedBatch(c)
	}
}

func (m *progressMonitor) checkPause(c *progressCall) {
	stopsAt := max(m.pause.from, m.healthyFrom) + maxPauseDelay
	if m.isPaused() && !c.member.IsForeign && c.began > stopsAt {
		m.cfg.Violate(pauseStopsCalls, "%s starts %v from its buffer %v after the pause began", c.member.ID,
			c.messages[0], rounded(c.began-m.pause.from))
	}
}

func rounded(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) }
