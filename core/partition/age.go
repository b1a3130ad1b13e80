package partition

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/logtime"
	"github.com/tapedeck/tapedeck/core/model"
)

// The log's age clock stops while its leader's wall clock is not trusted, so that no message is deleted early.
// All other work that waits for an age goes on: the leader adds the time that its monotonic clock has measured
// since. A new leader starts that count again, so it can only delay work.

// ages tells how old things are at one moment.
type ages struct {
	logtime.Clock               // as an entry that is proposed now would leave it
	stoppedFor    time.Duration // how long this leader has seen Aged stand still
}

func (l *leader) ages(h group.Host) ages {
	a := ages{Clock: l.clock}
	a.Move(l.source.Stamp(group.ReadClocks(h), &l.clock))
	a.stoppedFor = min(time.Duration(l.source.UncountedAge(h.Now(), &l.clock)), h.Now().Sub(l.stoppedAt))
	return a
}

// of returns the age of an entry, given the age clock and the log's time when it was written.
func (a ages) of(aged, at model.Wall) time.Duration {
	return time.Duration(a.Aged-aged) + min(a.stoppedFor, max(0, time.Duration(a.Time-at)))
}

// moveClock takes in the time of a proposal.
func (l *leader) moveClock(h group.Host, at model.Wall, untrusted bool) {
	if !l.clock.Untrusted {
		l.stoppedAt = h.Now()
	}
	l.clock.Move(at, untrusted)
}

// knowsAges is false from a loss of trust until the log has recorded it. A node that has just started may
// yet find its clock right, and an entry before that would keep the downtime from counting.
func (l *leader) knowsAges(h group.Host) bool { return h.WallTrusted() || l.clock.Untrusted }

// forgetSilent proposes to forget up to a tenth of the producers while the age clock stands, and reports
// whether it did. They must have been silent for the given time.
func (m *Machine) forgetSilent(h group.Host, silence time.Duration) bool {
	l := m.lead
	now := l.ages(h)
	if l.expiring || now.stoppedFor == 0 {
		return false
	}
	var silent []model.ProducerID
	for p := range m.st.producers.all() {
		if len(silent) > m.st.producers.len()/10 {
			break
		}
		hasBatch := len(p.ring) > 0
		isSilent := l.silenceOf(p, now) >= silence
		if hasBatch && !isSilent {
			break // the rest were active later
		}
		if isSilent && l.ahead[p.id] == nil {
			silent = append(silent, p.id)
		}
	}
	slices.Sort(silent)
	if len(silent) == 0 || !proposeExpiry(h, m, command{kind: cmdForget, producers: silent}) {
		return false
	}
	l.forgetting = silent
	return true
}

// silenceOf returns how long a producer has not been active.
func (l *leader) silenceOf(p *producer, now ages) time.Duration {
	activeAt := l.fencedAt // the state has no time for a fence, but none is later than this leader's last one
	if len(p.ring) > 0 {
		activeAt = p.at(len(p.ring) - 1).time
	}
	return now.of(p.last, activeAt)
}

// forget removes the producers that a leader has found silent.
func (t *producers) forget(ids []model.ProducerID, keepsFences bool) {
	for _, id := range ids {
		p := t.byID[id]
		if p != nil {
			t.drop(p)
		} else {
			p = t.idle.take(id)
		}
		if p != nil && keepsFences {
			t.keepFence(p)
		}
	}
}
