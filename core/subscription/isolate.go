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
// first has one attempt left, all are delivered one at a time until one is dead-lettered.
func (ls *leadSubscription) isolateAfter(st *subscription, lapses []lapse, t *terms) {
	for _, l := range lapses {
		switch part := &st.partitions[l.partition]; t.attempts {
		case l.before + 2:
			part.isolateTo = max(part.isolateTo, ls.at(st, l.partition).leased)
		case l.before + 1:
			part.isolateTo = 0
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
