package subscription

import "github.com/tapedeck/tapedeck/core/model"

// When a member crashes or a lease expires, the coordinator cannot tell which of the
// member's messages was the cause. Such a message gets its last attempt in isolation, so
// that it is dead-lettered only for its own failure.

// suspect reports whether a message has one attempt left and its previous attempt ended
// without a nack. f may be nil.
func (f *failure) suspect(t *terms) bool {
	return f != nil && f.attempts+1 == t.attempts && f.until == 0
}

// isolates reports whether a member of a shared subscription must finish its messages
// before it gets more: it holds a suspect, or a suspect needs a member without leases.
func (b *backlog) isolates(session uint64) bool {
	mb := b.member(session)
	return mb.isolated || mb.leased > 0 && len(b.suspects) > 0
}

// isolateAfter handles deliveries of an ordered subscription that end without a nack. Only
// the first message counts an attempt, although any leased one may be the cause. When the
// first has one attempt left, or two and the same messages have failed together before,
// all are delivered one at a time until one is dead-lettered.
func (ls *leadSubscription) isolateAfter(st *subscription, lapses []lapse, t *terms) {
	for _, l := range lapses {
		part := &st.partitions[l.partition]
		again := l.offset < part.suspectTo
		part.suspectTo = max(part.suspectTo, ls.at(st, l.partition).leased)
		switch left := int64(t.attempts) - int64(l.before) - 1; {
		case left <= 0:
			part.suspectTo, part.isolateTo = 0, 0
		case left == 1 || left == 2 && again:
			part.isolateTo = part.suspectTo
		}
	}
}

// isolationEnd returns the offset at which isolation stops delivery in an ordered
// partition, or noEnd.
func (p *partition) isolationEnd(t *terms) model.Offset {
	if t.attempts == 0 {
		return noEnd
	}
	if p.cursor < p.isolateTo {
		return p.cursor + 1
	}
	for i := range p.failed {
		if f := &p.failed[i]; f.suspect(t) {
			return f.offset + 1
		}
	}
	return noEnd
}
