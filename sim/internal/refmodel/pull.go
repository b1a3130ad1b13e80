package refmodel

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// beginPull joins the member and takes the pull's sequence number.
func (s *step) beginPull() {
	if !s.authorize() || !s.startPull() {
		s.refused()
		s.ended = append(s.ended, s.Call)
	}
}

func (s *step) startPull() bool {
	p := pull{call: s.Call, ready: never}
	q := p.request()
	d := s.needSub(q.Subscription)
	if s.refuseIf(d != nil && q.Detached != nil && !d.shared(), model.FailedPrecondition); len(s.refusals) > 0 {
		return false
	}
	if _, p.member = MemberOf(s.Request); q.Member == "" {
		s.refused()
		p.member = s.Result.(*call.PullResult).Member + p.member
	}
	expect(d.pullOf(p.member) == nil, "%s has a pull in progress", p.member)
	m := d.member(p.member)
	if m == nil {
		d.sessions++
		d.members = append(d.members, member{id: p.member, session: d.sessions})
		m, d.reassigned = d.member(p.member), s.now.To
	}
	if q.Started != 0 && q.Started < m.started {
		s.refuseIf(true, model.ReasonFenced)
		return false
	}
	if q.Started > m.started && m.started != 0 && !d.shared() {
		m.sequence, m.recorded = 0, 0
		d.forgetResponse(m)
	}
	m.static, m.started = q.Static, max(m.started, q.Started)
	s.renew(d, m.id)
	if q.PullSequence != 0 && !s.takeSequence(d, m, q) {
		return false
	}
	d.contend()
	d.pulls = append(d.pulls, p)
	s.markFiltered(d)
	d.pulls[len(d.pulls)-1].owed = len(d.pulls) == 1 && s.ready(d, &p, true) <= s.From
	return true
}

func (s *step) takeSequence(d *sub, m *member, q *call.Pull) bool {
	if m.unsure {
		// Only a pull that starts over has a known effect.
		d.unknown = d.unknown || q.PullSequence != 1 || s.Err != nil || s.Canceled || d.shared()
		if s.Err != nil && s.To <= s.now.To && s.Err.Code != model.NotFound {
			s.refusals = append(s.refusals, model.ReasonFenced, model.ReasonStreamEnded, model.InvalidArgument)
			return false
		}
		m.unsure, m.sequence, m.recorded, m.repeatsMaybe = s.Canceled, q.PullSequence, q.PullSequence, true
		d.forgetResponse(m)
		return true
	}
	if d.shared() {
		s.takeSharedSequence(m, q)
	} else {
		s.takeOrderedSequence(d, m, q)
	}
	return len(s.refusals) == 0
}

// contend notes that the pulls in progress may lose a race.
func (d *sub) contend() {
	for i := range d.pulls {
		d.pulls[i].owed = false
	}
}

// delivery is one message of a pull's response.
type delivery struct {
	partition, offset int
	attempt           uint32
}

// notBegun rejects an order of operations, not a response.
const notBegun = "the pull has not begun"

// endPull checks a pull's response and leases its messages.
func (s *step) endPull() {
	got, _ := s.Result.(*call.PullResult)
	if i := slices.Index(s.ended, s.Call); i >= 0 {
		expect(got == nil || len(got.Ranges) == 0, "messages of a deleted subscription")
		s.ended = slices.Delete(s.ended, i, i+1)
		return
	}
	own := func(p *pull) bool { return p.call == s.Call }
	d := find(s.subscriptions, func(d *sub) bool { return find(d.pulls, own) != nil })
	expect(d != nil, notBegun)
	p := *find(d.pulls, own)
	d.pulls = slices.DeleteFunc(d.pulls, func(other pull) bool { return own(&other) })
	q, m := p.request(), d.member(p.member)
	expect(m != nil, "%s has left", p.member)
	// Each round of a waiting pull renews the session.
	m.heard = Window{max(m.heard.From, s.To-time.Second-2*Slack), max(m.heard.To, s.To)}
	if s.authorize() && m.unsure && q.PullSequence != 0 { // a new coordinator may not know the sequence
		s.refusals = append(s.refusals, nil, model.ReasonStreamEnded, model.ReasonFenced, model.InvalidArgument)
	}
	if s.Canceled || s.refused() {
		if s.ready(d, &p, false) <= s.now.To+Slack {
			d.unknown, m.unsure = true, true // messages may have been leased for the lost response
		}
		return
	}
	expectEqual("member", got.Member+suffix(s.caller()), p.member)
	deliveries := s.deliveries(d, got)
	if len(deliveries) > 0 {
		s.renew(d, m.id)
		d.contend()
		expectEqual("generation", got.Generation, d.generation)
	}
	switch {
	case d.unknown:
		m.unsure = m.unsure || q.PullSequence != 0 || d.shared()
		d.delivery = max(d.delivery, got.Delivery)
	case s.checkRepeated(d, m, q, deliveries):
	case len(deliveries) == 0:
		s.expectWaited(q.Wait)
		expect(!p.owed || s.history.disturbed(s.Window) || d.changed > s.From, "no messages, although some were ready")
	default:
		s.lease(d, m, q, deliveries)
	}
}

// deliveries checks the contents of a response and lists its messages.
func (s *step) deliveries(d *sub, got *call.PullResult) (all []delivery) {
	expect(len(got.Skipped) == 0, "%v were skipped", got.Skipped)
	for _, r := range got.Ranges {
		expect(int(r.Partition) < len(d.partitions), "partition %d does not exist", r.Partition)
		s.checkContents(&s.topicOf(d).logs[r.Partition], r.Batches, r.From, r.To)
		for offset := r.From; offset < r.To; offset++ {
			all = append(all, delivery{int(r.Partition), int(offset), r.Attempt})
		}
	}
	slices.SortStableFunc(all, func(a, b delivery) int { return cmp.Compare(a.partition, b.partition) })
	return all
}

// outstanding returns the messages of a member's latest response that it still holds.
func (d *sub) outstanding(m *member) (all []delivery) {
	d.each(func(p, offset int, x *message) {
		part := &d.partitions[p]
		if d.shared() && x.holder != 0 && x.delivery == m.delivery ||
			part.owner == m.id && part.recordedFrom <= offset && offset < part.recordedTo {
			all = append(all, delivery{p, offset, x.attempts + 1})
		}
	})
	return all
}

// checkRepeated reports whether a response is, and must be, the previous one again.
func (s *step) checkRepeated(d *sub, m *member, q *call.Pull, got []delivery) bool {
	want := d.outstanding(m)
	if q.PullSequence == 0 || q.PullSequence != m.recorded || len(want) == 0 ||
		m.repeatsMaybe && d.shared() && s.Result.(*call.PullResult).Delivery != m.delivery {
		return false
	}
	expectEqual("the repeated response", got, want)
	expectEqual("its delivery ID", s.Result.(*call.PullResult).Delivery, m.delivery)
	return true
}

// lease checks a new response against the rules of both modes, and records it.
func (s *step) lease(d *sub, m *member, q *call.Pull, got []delivery) {
	expect(len(got) <= int(cmp.Or(q.MaxMessages, 1000)), "more than max_messages")
	room, fresh := d.room(m.session, q), 0
	for _, g := range got {
		x := &d.partitions[g.partition].messages[g.offset]
		expect(!x.acked, "%v is acked", g)
		expect(!d.exhausted(x), "%v has no attempt left", g)
		expect(s.matches(d, g.partition, g.offset), "%v does not match the filter %q", g, d.settings.Filter)
		expect(x.notBefore.From <= s.now.To, "%v is delayed until %v", g, x.notBefore)
		expect(g.attempt == x.attempts+1, "%v has had %d attempts", g, x.attempts)
		if x.maybeAcked = false; x.holder == 0 {
			fresh++
		}
	}
	expect(fresh == 0 || fresh <= room, "%d more messages, with room for %d", fresh, room)
	if d.shared() {
		s.leaseShared(d, m, q, got)
	} else {
		s.leaseOrdered(d, m, q, got)
	}
}

func (s *step) matches(d *sub, p, offset int) bool {
	if audience := s.stored(d, p, offset).audience; audience != "" && audience != d.ref {
		return false
	}
	return s.passesFilter(d, s.stored(d, p, offset).Attributes)
}

func (s *step) passesFilter(d *sub, stored []batch.Attribute) bool {
	if d.settings.Filter == "" {
		return true
	}
	attributes := map[string]string{}
	for _, a := range stored {
		attributes[a.Name] = a.Value
	}
	return s.history.Filters[d.settings.Filter](attributes)
}

// markFiltered notes the messages that a pull in progress may skip and ack.
func (s *step) markFiltered(d *sub) {
	if len(d.pulls) == 0 {
		return
	}
	d.each(func(p, offset int, m *message) {
		if !s.matches(d, p, offset) {
			m.maybeAcked, m.letter.certain = true, false
			d.unknown = d.unknown || m.holder != 0 || m.attempts > 0 || m.detached
		}
	})
}

// ready returns from when a pull has a message to return, certainly or possibly, or never.
func (s *step) ready(d *sub, p *pull, certainly bool) time.Duration {
	q, m := p.request(), d.member(p.member)
	repeated := q.PullSequence != 0 && q.PullSequence == m.recorded
	switch {
	case certainly && s.denial(p.call.Request) != 0:
		return 0 // it must fail
	case certainly && (d.unknown || m.unsure || repeated):
		return never
	case d.shared():
		return s.readyShared(d, m, q, certainly)
	}
	return s.readyOrdered(d, m, q, certainly)
}

func (s *step) updateReady(d *sub, p *pull) {
	if at := s.ready(d, p, true); at > s.now.To || p.ready > s.now.To {
		p.ready = max(at, s.now.To)
	}
}

// availability returns when an unleased message can be delivered, and false if it never will be.
// The time is then when it stops holding up later messages.
func (s *step) availability(d *sub, p, offset int, certainly bool) (at time.Duration, deliverable bool) {
	const roundTime = 30 * time.Millisecond // in which a pull may only skip one message
	switch m := &d.partitions[p].messages[offset]; {
	case !certainly && (d.exhausted(m) || !s.matches(d, p, offset)):
		return 0, false
	case !certainly:
		return m.notBefore.From, true
	case m.letter.started:
		return m.letter.due, false
	case d.exhausted(m) || m.maybeAcked && m.attempts > 0:
		return never, false
	case m.maybeAcked:
		return s.now.To + time.Duration(offset+1)*roundTime, false
	default:
		return m.notBefore.To, true
	}
}
