package partition

import (
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// What a partition keeps of a producer:
//
//	active -> idle       no batch for model.ProducerIdle; the last model.IdleProducerMemory batches remain
//	idle -> fence        it expires, has a name and an epoch above 1; only the epoch remains, and bars older ones
//	idle -> nothing      any other producer expires
//	any -> active        a batch or a fence is accepted
//
// An idle producer keeps its epoch and next sequence, so the retry of a dropped batch is refused and not stored.
// A full table expires active producers too.

const (
	// maxFences is how many epochs of expired producers remain; the oldest go first. Apply reads it.
	maxFences = 10_000
	// maxShortened bounds the work of one cmdShorten.
	maxShortened = 256
)

// proposeShorten proposes to drop the older batches of the producers that have become idle.
func proposeShorten(h group.Host, m *Machine) {
	l := m.lead
	if l.shortening {
		return
	}
	now := l.ages(h)
	through := model.ProducerID(0)
	p := m.st.producers.oldest
	for n := 0; n < maxShortened && p != nil && l.silenceOf(p, now) >= model.ProducerIdle; n++ {
		// A batch under way would make it the newest, and the command would then cover all producers.
		if l.ahead[p.id] == nil {
			through = p.id
		}
		p = p.newer
	}
	if through != 0 {
		l.shortening = m.propose(h, nobody, command{kind: cmdShorten, through: through}) != nil
	}
}

// shorten makes the producers up to the given one idle. If that is packed already, so are all before it, and
// none of them has a batch to drop. The result is thus the same on a replica that has packed more of them.
func (t *producers) shorten(through model.ProducerID) {
	for t.byID[through] != nil {
		p := t.oldest
		t.drop(p)
		p.keepLast(model.IdleProducerMemory)
		t.idle.push(p)
	}
}

func (p *producer) keepLast(n int) {
	kept := make([]remembered, min(n, len(p.ring)))
	for i := range kept {
		kept[i] = *p.at(len(p.ring) - len(kept) + i)
	}
	p.ring, p.head = kept, 0
}

// leavesFence reports whether another process can hold an older epoch of a producer. That needs a name.
func leavesFence(id model.ProducerID, epoch model.Epoch) bool { return id.IsNamed() && epoch > 1 }

// keepFence keeps the epoch of a producer that has expired.
func (t *producers) keepFence(p *producer) {
	if !leavesFence(p.id, p.epoch) {
		return
	}
	t.fences.push(&producer{id: p.id, epoch: p.epoch})
	if t.fences.count > maxFences {
		t.fences.remove(place{})
	}
}

// fenceOf returns the epoch that an expired producer has left, or 0.
func (t *producers) fenceOf(id model.ProducerID) model.Epoch {
	if p := t.fences.get(id); p != nil {
		return p.epoch
	}
	return 0
}

// repeatsExpiredEpoch reports whether a batch is the first of the epoch in which its producer has expired. The leader
// refuses such a batch if it has Start set. A producer that uses one epoch per batch, as client/outbox does, can
// therefore retry after any time. Apply accepts the batch, because leaders of earlier releases proposed it.
func (m *Machine) repeatsExpiredEpoch(s standing, v batch.View) bool {
	// The applied state, unlike s, has no proposal that may yet be lost.
	return !s.known && v.Sequence() == 0 && s.epoch == v.Epoch() && m.st.standing(v.Producer()).epoch == v.Epoch()
}

// ProducerCounts describes what replicas keep of producers.
type ProducerCounts struct {
	Active, Idle, Fences int
	Fullest              int // the most active and idle ones in one replica
}

// CountProducers adds a replica's producers to counts.
func CountProducers(m *Machine, counts *ProducerCounts) {
	t := &m.st.producers
	counts.Active += len(t.byID)
	counts.Idle += t.idle.count
	counts.Fences += t.fences.count
	counts.Fullest = max(counts.Fullest, t.len())
}
