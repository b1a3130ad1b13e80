package refmodel

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// renew notes a request of a member, if it has a session.
func (s *step) renew(d *sub, id model.MemberID) *member {
	m := d.member(id)
	if m != nil {
		m.heard = Window{max(m.heard.From, s.now.From), max(m.heard.To, s.now.To)}
	}
	return m
}

func (s *step) leave(q *call.LeaveSubscription) {
	if d := s.needSub(q.Subscription); !s.refused() {
		s.endSession(d, q.Member+suffix(s.caller()), false)
	}
}

// endSession removes a member. If its session expired, the deliveries that it held count as failed.
func (s *step) endSession(d *sub, id model.MemberID, expired bool) {
	m := d.member(id)
	if m == nil {
		return
	}
	expect(d.pullOf(id) == nil, "%s has a pull in progress", id)
	held := make([][]int, len(d.partitions))
	d.each(func(p, offset int, x *message) {
		if x.holder == m.session && !x.detached && (d.shared() || len(held[p]) == 0) {
			held[p] = append(held[p], offset)
		}
	})
	for p, offsets := range held {
		for i := 0; expired && i < len(offsets); i++ {
			s.failAttempt(d, p, offsets[i], memberLost, false, 0)
		}
		if s.release(d, p, offsets); d.partitions[p].owner == id {
			d.partitions[p].changeOwner("")
		}
	}
	d.members = slices.DeleteFunc(d.members, func(m member) bool { return m.id == id })
	d.reassigned = s.now.To
}

func (p *partition) changeOwner(owner model.MemberID) {
	p.owner, p.delivered, p.cursorRun = owner, 0, cursorRun{}
	for i := range p.messages {
		p.messages[i].lease, p.messages[i].extended = lease{}, Window{}
	}
}

func (d *sub) share(id model.MemberID) (partitions int) {
	for p := range d.partitions {
		if d.partitions[p].owner == id {
			partitions++
		}
	}
	return partitions
}

// even reports whether all partitions are assigned, in shares that differ by at most one.
func (d *sub) even() bool {
	return d.shared() || len(d.members) == 0 || d.share("") == 0 && !slices.ContainsFunc(d.members, func(m member) bool {
		least := len(d.partitions) / len(d.members)
		return d.share(m.id) < least || d.share(m.id) > least+1
	})
}

// assign checks that the coordinator moved only partitions that it had to, and not too early.
func (s *step) assign(a Assignment) {
	d := find(s.subscriptions, func(d *sub) bool { return d.id == a.ID })
	if d == nil {
		return
	}
	expect(a.View.Generation >= d.generation && len(a.View.Partitions) <= len(d.partitions),
		"%s is at generation %d with %d partitions", d.ref, a.View.Generation, len(a.View.Partitions))
	d.generation = a.View.Generation
	d.contend()
	for p, got := range a.View.Partitions {
		part := &d.partitions[p]
		expect(got.Owner == "" || d.member(got.Owner) != nil, "the owner %s of %s/%d is no member", got.Owner, d.ref, p)
		if got.Owner == part.owner {
			expect(got.Fence == part.fence || got.Owner == "", "the fence of %s/%d changed without cause", d.ref, p)
			part.fence = got.Fence
			continue
		}
		expect(got.Fence > part.fence, "%s/%d changed its owner but not its fence", d.ref, p)
		if part.owner != "" {
			expect(got.Owner != "" && d.share(part.owner) > d.share(got.Owner)+1,
				"%s/%d moved needlessly from %s to %q", d.ref, p, part.owner, got.Owner)
			held := slices.ContainsFunc(part.messages, func(m message) bool { return !m.acked && m.holder != 0 })
			expect(!held || d.unknown || s.now.To >= d.uneven+d.settings.AckDeadline,
				"%s/%d moved from %s before its messages were acked or an ack deadline had passed", d.ref, p, part.owner)
		}
		part.changeOwner(got.Owner)
		part.fence, d.reassigned = got.Fence, s.now.To
	}
}

// checkShares requires that free partitions get owners at once, and that shares become even in time.
func (s *step) checkShares(d *sub) {
	if d.uneven == never {
		return
	}
	var wait time.Duration
	if d.share("") == 0 {
		wait = 2*d.settings.AckDeadline + d.settings.SessionTimeout
	}
	expect(s.now.From <= s.history.deadline(max(d.reassigned, d.changed)+wait+Slack, Slack),
		"the partitions of %s have been unevenly assigned since %v", d.ref, d.uneven)
}
