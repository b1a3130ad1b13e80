package partition

import (
	"cmp"
	"math"
	"time"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// How often a leader looks after retention: never more often than tendMin, at
// least each tendMax while there is anything that can grow old, since the wall
// clock may have moved.
const (
	tendMin = time.Second
	tendMax = time.Minute
	// expireSlack lets producers that fall silent one after the other share an entry.
	expireSlack = time.Minute
	// minRollBytes keeps a small retention by bytes from making tiny segments.
	minRollBytes = 1 << 20
)

// configure proposes the topic's settings when the map has newer ones than the
// log. A map older than the one they were taken from has no say. False: raft
// did not take the proposal; try again.
func (m *Machine) configure(h group.Host) bool {
	l := m.lead
	c := h.Catalog()
	t, ok := c.TopicByID(m.cfg.Topic)
	if !ok || c.Version() <= l.settings.version {
		return true
	}
	want := settingsOf(t, c.Version())
	want.idWindow = model.OwnerOf(c, t).Settings.IDWindow // a staging topic has its owner's
	if l.settings.version != 0 && want.sameAs(l.settings) {
		return true
	}
	if m.propose(h, nobody, command{kind: cmdConfigure, settings: want}) == nil {
		return false
	}
	l.settings = want
	return true
}

// RecordClock proposes an entry that changes nothing but the log's time, if that is needed.
func (m *Machine) RecordClock(h group.Host) {
	if l := m.lead; l != nil && l.source.NeedsEntry(group.ReadClocks(h), &l.clock) {
		m.propose(h, nobody, command{kind: cmdTrim})
	}
}

// tend proposes what time and size ask for: settings, a roll, a trim, an
// expiry. While the wall clock cannot be trusted, no message grows old; see age.go.
func (m *Machine) tend(h group.Host) {
	l := m.lead
	if !m.configure(h) || l.broken {
		l.tendAt = h.Now().Add(tendMin)
		return
	}
	if !l.knowsAges(h) {
		l.tendAt = m.due(h)
		return
	}
	now := l.clock
	now.Move(l.source.Stamp(group.ReadClocks(h), &l.clock))
	if l.activeBytes > 0 && l.activeFirst <= minus(now.Time, m.rollAge()) {
		h.Probe(probe.SegmentRolledByAge)
		m.proposeRoll(h)
	}
	m.proposeTrim(h, now.Aged)
	upto := minus(now.Aged, model.ProducerExpiry)
	if last, ok := m.st.producers.silentSince(); ok && last <= upto && !l.expiring {
		if proposeExpiry(h, m, command{kind: cmdExpire}) {
			l.expired = minus(l.clock.Aged, model.ProducerExpiry)
		}
	}
	m.forgetSilent(h, model.ProducerExpiry)
	proposeShorten(h, m)
	m.proposeForgetIDs(h)
	l.tendAt = m.due(h)
}

// proposeExpiry proposes a command that forgets producers, and reports whether raft took it.
func proposeExpiry(h group.Host, m *Machine, c command) bool {
	c.keepsFences = true
	if m.propose(h, nobody, c) == nil {
		return false
	}
	m.lead.expiring = true
	return true
}

// forgetSome proposes to forget the tenth of the producers that have been silent for
// longest, if that is long enough for none of their batches to be tried again. Many
// that send a message each and end would otherwise shut out all that come after them.
func (m *Machine) forgetSome(h group.Host) bool {
	l := m.lead
	if l.expiring || !l.knowsAges(h) {
		return l.expiring
	}
	now := l.clock
	now.Move(l.source.Stamp(group.ReadClocks(h), &l.clock))
	silent, since := minus(now.Aged, model.CrowdedExpiry), model.Wall(math.MinInt64)
	left := m.st.producers.len()/10 + 1
	for p := range m.st.producers.all() {
		if left == 0 || p.last > silent {
			break
		}
		since = p.last
		left--
	}
	if since == math.MinInt64 {
		return m.forgetSilent(h, model.CrowdedExpiry)
	}
	if !proposeExpiry(h, m, command{kind: cmdCrowded, since: since}) {
		return false
	}
	l.expired = max(l.expired, since)
	return true
}

func (m *Machine) proposeTrim(h group.Host, aged model.Wall) {
	if bound := m.st.trimBound(aged); bound > m.st.logStart() && !m.lead.trimming {
		h.Probe(probe.Trimmed)
		m.lead.trimming = m.propose(h, nobody, command{kind: cmdTrim, offset: bound}) != nil
	}
	if end := m.st.expiredChunks(aged); end > 0 && !m.lead.trimming {
		m.lead.trimming = m.propose(h, nobody, command{kind: cmdDelete, offset: end}) != nil
		bySize := m.st.expiredChunks(math.MinInt64) == end
		if m.lead.trimming && bySize && m.lead.compactor != nil {
			m.lead.compactor.DeletedBySize(end)
		}
	}
}

func (m *Machine) proposeRoll(h group.Host) {
	l := m.lead
	if m.propose(h, nobody, command{kind: cmdRoll, offset: l.next}) != nil {
		l.activeBytes = 0
	}
}

// rollBytes is the size that an active segment does not pass: a small retention
// by bytes needs small segments, since only whole ones go.
func (m *Machine) rollBytes() uint64 {
	limit := uint64(m.cfg.Limits.SegmentBytes)
	if r := m.st.settings.retentionBytes; r > 0 {
		limit = min(limit, max(r, minRollBytes))
	}
	return limit
}

// rollAge is the age at which an active segment is closed.
func (m *Machine) rollAge() time.Duration {
	if m.st.settings.version == 0 {
		return m.cfg.Limits.SegmentAge
	}
	return min(m.cfg.Limits.SegmentAge, m.st.settings.retentionTime, cmp.Or(m.lead.tier.localRetention, math.MaxInt64),
		cmp.Or(m.lead.lagRoll, math.MaxInt64))
}

// due is when tend is worth calling next: Never while nothing can grow old.
func (m *Machine) due(h group.Host) model.Mono {
	l := m.lead
	now := l.clock
	now.Move(l.source.Stamp(group.ReadClocks(h), &l.clock))
	wait := time.Duration(-1)
	sooner := func(passed model.Wall, age time.Duration) {
		d := min(tendMax, max(tendMin, age-time.Duration(max(0, passed))))
		if wait < 0 || d < wait {
			wait = d
		}
	}
	if l.activeBytes > 0 {
		sooner(now.Time-l.activeFirst, m.rollAge())
	}
	if len(m.st.segments) > 1 && m.st.settings.version != 0 {
		if m.st.trimBound(now.Aged) > m.st.logStart() {
			sooner(0, 0)
		}
		sooner(now.Aged-m.st.segments[0].LastAged, m.st.settings.retentionTime)
	}
	if chunks := m.st.compacted.Chunks; len(chunks) > 0 {
		if m.st.expiredChunks(now.Aged) > 0 {
			sooner(0, 0)
		}
		sooner(now.Aged-chunks[0].LastAged, m.st.settings.retentionTime)
	}
	if last, ok := m.st.producers.silentSince(); ok {
		sooner(now.Aged-last, model.ProducerExpiry+expireSlack)
	}
	if p := m.st.producers.oldest; p != nil {
		sooner(now.Aged-p.last, model.ProducerIdle+expireSlack)
	}
	m.noteIDsDue(h, sooner)
	if wait < 0 {
		return model.Never
	}
	return h.Now().Add(wait)
}
