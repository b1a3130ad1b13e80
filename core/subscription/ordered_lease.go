package subscription

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// orderedLease is on the messages up to its end, from the end of the one before on.
type orderedLease struct {
	to       model.Offset
	deadline model.Mono
	since    model.Mono
}

// hold takes a lease on what goes out up to an end. What is out already keeps
// its deadline: to be given again does not renew it. Leases that end almost at
// the same time are one, unless a failure lies between them: the breaker needs to know which came after it.
func (mem *partitionMemory) hold(to model.Offset, now model.Mono, ack time.Duration, failedAt model.Mono) {
	if to <= mem.leased {
		return
	}
	mem.leased = to
	deadline := now.Add(ack)
	if n := len(mem.leases); n > 0 && mem.leases[n-1].since > failedAt && mem.leases[n-1].deadline <= deadline &&
		deadline.Sub(mem.leases[n-1].deadline) < ack/64 {
		mem.leases[n-1].to = to
		return
	}
	mem.leases = append(mem.leases, orderedLease{to: to, deadline: deadline, since: now})
}

// void takes back what is out from an offset on.
func (d *orderedDelivery) void(p model.Partition, offset model.Offset) {
	mem := d.at(p)
	mem.leased, mem.position = min(mem.leased, offset), min(mem.position, offset)
	for n := len(mem.leases); n > 0 && mem.leases[n-1].to > offset; n-- {
		if n > 1 && mem.leases[n-2].to >= offset {
			mem.leases = mem.leases[:n-1]
			continue
		}
		mem.leases[n-1].to = offset
	}
	s := d.session(mem.owner)
	if s == nil {
		return
	}
	s.run.ranges = slices.DeleteFunc(s.run.ranges, func(r recordedRange) bool {
		return r.Partition == p && r.From >= offset
	})
	for i := range s.run.ranges {
		if r := &s.run.ranges[i]; r.Partition == p {
			r.To = min(r.To, offset)
		}
	}
}

// lapses lists the first message of each partition that came due.
func (d *orderedDelivery) lapses(now model.Mono) (due []state.Lapse) {
	for i := range d.partitions[:min(len(d.partitions), len(d.st.Partitions()))] {
		p, part := model.Partition(i), &d.st.Partitions()[i]
		mem := d.at(p)
		mem.leases = slices.DeleteFunc(mem.leases, func(l orderedLease) bool { return l.to <= part.Cursor() })
		from := part.Cursor()
		for k := 0; k < len(mem.leases) && !mem.lapsing; k++ {
			l := mem.leases[k]
			first := part.Acked().Free(from)
			if from = l.to; l.deadline <= now && first < l.to {
				mem.lapsing = true
				due = append(due, lapseOf(part, p, first))
			}
		}
	}
	return due
}

// expire proposes that what came due comes again.
func (d *orderedDelivery) expire(h group.Host) {
	d.honorExtensions(h)
	due, t := d.lapses(h.Now()), d.m.terms(h, d.st.ID())
	d.isolateAfter(due, &t)
	if len(due) == 0 || d.m.propose(h, &state.LapseCommand{ID: d.st.ID(), Lapses: due}) {
		return
	}
	for _, l := range due {
		d.at(l.Partition).lapsing = false // it comes due again at the next Tick
	}
}

// room is how many messages more a member may be given.
func (d *orderedDelivery) room(m model.MemberID, t *terms) uint64 {
	out, all := uint64(0), uint64(0)
	for _, p := range d.activeByOwner()[m] {
		out += d.at(p).out(d.st.Partition(p))
	}
	room := t.member - min(out, t.member)
	if t.total == 0 {
		return room
	}
	for _, active := range d.activeByOwner() { // order: it only adds
		for _, p := range active {
			all += d.at(p).out(d.st.Partition(p))
		}
	}
	return min(room, t.total-min(all, t.total))
}

// out counts the messages of a partition that are given and not acked.
func (mem *partitionMemory) out(part *state.Partition) uint64 {
	if mem.leased <= part.Cursor() {
		return 0
	}
	return uint64(mem.leased-part.Cursor()) - part.Acked().Within(part.Cursor(), mem.leased)
}

// bound is where a range that begins at an offset has to end: at what is paused,
// beyond what fits the limits, and around a message that is near its last
// attempt, which goes out alone.
func (mem *partitionMemory) bound(
	part notedPartition, from model.Offset, room uint64, now model.Mono, t *terms,
) model.Offset {
	to := state.NoEnd
	if start := max(from, mem.leased); uint64(state.NoEnd-start) > room {
		to = start + model.Offset(room)
	}
	to = min(to, part.delayedFrom(now), part.isolationEnd(t), mem.retryEnd(part.Partition, from, &t.credit))
	if o, ok := firstCondemned(part.Partition, t); ok {
		to = min(to, max(o, from)) // nothing goes out beyond it until it is moved
	}
	if t.attempts == 0 {
		return to
	}
	for _, f := range part.Failed()[part.FailedAt(from):] {
		// While a later message is being moved, condemned names that one and not this.
		if f.Exhausted(t.attempts) {
			return min(to, f.Offset())
		}
		if f.Attempts()+2 < t.attempts {
			continue
		}
		if f.Offset() == from {
			return min(to, from+1)
		}
		return min(to, f.Offset())
	}
	return to
}

// checkDelivered refuses an ack above what was delivered. What an earlier leader
// delivered is not known here: then the log's end decides, freshly read.
func (d *orderedDelivery) checkDelivered(w want, ends map[model.Partition]model.Offset) *model.Error {
	mem := d.at(w.Partition)
	switch {
	case w.End() <= mem.delivered:
		return nil
	case !mem.inherited && w.Next > mem.delivered:
		return model.Invalid("up_to", "partition %d: next_offset %d is above %d, the end of the delivered messages; "+
			"seek to skip messages", w.Partition, w.Next, mem.delivered)
	case !mem.inherited:
		return model.Invalid("offsets", "partition %d: offset %d was not delivered", w.Partition, w.End()-1)
	}
	end, ok := ends[w.Partition]
	if !ok {
		return model.Reasoned(model.FailedPrecondition, call.ReasonCheckEnd, 0,
			"partition %d: offset %d is beyond the known deliveries; retry with the log's end offset",
			w.Partition, w.End())
	}
	if w.Next > end {
		return model.Invalid("up_to", "partition %d: next_offset %d is above the end %d of the log",
			w.Partition, w.Next, end)
	}
	if w.End() > end {
		return model.Invalid("offsets", "partition %d: offset %d is not below the end %d of the log",
			w.Partition, w.End()-1, end)
	}
	return nil
}

// nack judges each partition as an ack's. What is acked meanwhile, or came
// back already, needs nothing; what is not known to be delivered is judged by the log's end.
func (d *orderedDelivery) nack(h group.Host, w *wait, req *call.NackCursors) {
	ends := endsOf(req.Ends)
	w.results, w.places = nil, nil
	c := &state.LapseCommand{ID: d.st.ID(), Nack: nackNumberOf(d.st, req)}
	acks := &call.AckCursors{Member: req.Member, Generation: req.Generation, Offsets: req.Offsets}
	for _, want := range wantsOf(d.st, acks) {
		result := call.AckResult{Partition: want.Partition, Err: want.err}
		if want.err == nil && c.Nack.Repeats(d.st.Partition(want.Partition).Nack()) {
			result.Cursor = d.st.Partition(want.Partition).Cursor()
			w.results = append(w.results, result) // it took effect, whatever came after it
			continue
		}
		if result.Err == nil && want.Void {
			result.Err = d.st.Fenced(&state.Ack{Member: req.Member, Generation: req.Generation}, want.Partition)
		}
		if result.Err == nil && d.ls.leavingNow(req.Member) { // its entry would come too late to have any effect
			result.Err = sessionOver(d.st, req.Member)
		}
		if result.Err == nil {
			result.Err = d.checkDelivered(want, ends)
		}
		if want.err == nil {
			result.Cursor = d.st.Partition(want.Partition).Cursor()
		}
		back := state.NoEnd // what lies at or above it is back
		if want.err == nil {
			if mem := d.at(want.Partition); mem.delivered >= want.End() {
				back = mem.leased
			} else {
				back = mem.backFrom
			}
		}
		for _, x := range want.Ahead {
			for o := x.From; o < min(x.To, back) && result.Err == nil; o++ {
				w.places = append(w.places, len(w.results))
				c.Lapses = append(c.Lapses, lapseOf(d.st.Partition(want.Partition), want.Partition, o))
			}
		}
		if result.Err == nil && c.Nack.Sequence != 0 {
			c.Marks = append(c.Marks, state.Mark{Partition: want.Partition, Fence: d.st.Partition(want.Partition).Fence()})
		}
		w.results = append(w.results, result)
	}
	if len(c.Lapses)+len(c.Marks) == 0 {
		d.m.confirm(h, w, &call.Acked{Results: w.results}, nil)
		return
	}
	d.m.hold(w)
	if c.Nack.Sequence != 0 {
		h.Probe(probe.NackProposed)
	}
	d.m.proposeNack(h, w, c, req)
}

// extend sets the deadlines of what is out. What an earlier leader gave has none here yet.
func (d *orderedDelivery) extend(h group.Host, req *call.ExtendLeases, t *terms) (extendedLeases, *model.Error) {
	c := &state.ExtendCommand{ID: d.st.ID(), By: req.Extension}
	done := extendedLeases{entry: c}
	acks := &call.AckCursors{Member: req.Member, Generation: req.Generation, Offsets: req.Offsets}
	for _, want := range wantsOf(d.st, acks) {
		result := call.AckResult{Partition: want.Partition, Err: want.err}
		if result.Err == nil {
			result.Cursor = d.st.Partition(want.Partition).Cursor()
			result.Err = d.extendOne(want, req, h.Now(), t.ack)
		}
		if result.Err == nil {
			c.Items = append(c.Items, state.Returned{
				Partition: want.Partition, Generation: req.Generation, Offset: want.End() - 1,
			})
		} else if want.err == nil && !want.Void { // a fence has its own place in the assignment
			done.expired = append(done.expired, call.PartitionOffset{Partition: want.Partition, Offset: want.End() - 1})
		}
		done.results = append(done.results, result)
	}
	return done, nil
}

func (d *orderedDelivery) extendOne(w want, req *call.ExtendLeases, now model.Mono, by time.Duration) *model.Error {
	if w.Void {
		return d.st.Fenced(&state.Ack{Member: req.Member, Generation: req.Generation}, w.Partition)
	}
	mem, last := d.at(w.Partition), w.End()-1
	isAcked := d.st.Partition(w.Partition).IsAcked(last)
	isExpiring := mem.lapsing && mem.due(last, now)
	if isAcked && isExpiring {
		return nil // the lease that expires is that of other messages, and must stay due
	}
	over := last >= mem.leased && last < mem.delivered && !isAcked
	if over || isExpiring {
		err := d.st.FencedAt(req.Generation, w.Partition)
		err.Message = "the lease has expired and the message will be redelivered; discard it"
		return err
	}
	from := model.Offset(0)
	for i := range mem.leases {
		if from <= last {
			mem.leases[i].deadline = now.Add(by)
		}
		from = mem.leases[i].to
	}
	return nil
}

// due says that a lease on a message, or on one before it, came due: it takes along
// what follows.
func (mem *partitionMemory) due(o model.Offset, now model.Mono) bool {
	from := model.Offset(0)
	for _, l := range mem.leases {
		if from <= o && l.deadline <= now {
			return true
		}
		from = l.to
	}
	return false
}

// honorExtensions postpones the due leases of an ordered subscription that were extended
// before this leader knew of them.
func (d *orderedDelivery) honorExtensions(h group.Host) {
	for p := range d.st.Partitions() {
		part := &d.st.Partitions()[p]
		if !part.Extended() {
			continue
		}
		mem, from := d.at(model.Partition(p)), part.Cursor()
		for i := 0; mem.inherited && i < len(mem.leases) && from < part.Extension().To; i++ {
			l := &mem.leases[i]
			if from = l.to; l.deadline <= h.Now() {
				l.deadline = d.m.untilAge(h, part.Extension().Ends)
			}
		}
	}
}

// endSessions returns the first messages that members held whose sessions end for their
// silence. Who leaves of its own accord gives back what it holds.
func (d *orderedDelivery) endSessions(leaves []state.Leaving, t *terms) (out []state.Lapse) {
	for _, l := range leaves {
		if d.ls.asked(l) {
			continue
		}
		for _, p := range d.ownedBy(l.Member) {
			part := d.st.Partition(p)
			if part.Cursor() < d.at(p).leased {
				out = append(out, lapseOf(part, p, part.Cursor()))
			}
		}
	}
	d.isolateAfter(out, t)
	return out
}

// isolateAfter handles deliveries of an ordered subscription that end without a nack. Only
// the first message counts an attempt, although any leased one may be the cause. When the
// first has one attempt left, or two and the same messages have failed together before,
// all are delivered one at a time until one is dead-lettered.
func (d *orderedDelivery) isolateAfter(lapses []state.Lapse, t *terms) {
	for _, l := range lapses {
		notes := d.noted(l.Partition).notes
		again := l.Offset < notes.suspectTo
		notes.suspectTo = max(notes.suspectTo, d.at(l.Partition).leased)
		switch left := int64(t.attempts) - int64(l.Before) - 1; {
		case left <= 0:
			notes.suspectTo, notes.isolateTo = 0, 0
		case left == 1 || left == 2 && again:
			notes.isolateTo = notes.suspectTo
		}
	}
}

// isolationEnd returns the offset at which isolation stops delivery in an ordered
// partition, or state.NoEnd.
func (p notedPartition) isolationEnd(t *terms) model.Offset {
	if t.attempts == 0 {
		return state.NoEnd
	}
	if p.Cursor() < p.notes.isolateTo {
		return p.Cursor() + 1
	}
	for i := range p.Failed() {
		if f := &p.Failed()[i]; p.isolationOf(f, t) == suspect {
			return f.Offset() + 1
		}
	}
	return state.NoEnd
}

// lapseApplied: what came back is void from the lowest of a partition on. Those
// nacked wait for a while.
func (m *Machine) lapseApplied(h group.Host, p *proposal, c *state.LapseCommand, out state.Outcome) {
	st := m.state.Subscription(c.ID)
	if st == nil {
		for _, w := range p.waits {
			m.finish(h, w, nil, state.Gone(c.ID))
		}
		return
	}
	m.delivery(st).lapsed(c, &out, len(p.waits) > 0)
	for _, w := range p.waits {
		m.startDelays(h, w.id, c, &out, w.req.(*call.NackCursors))
		for i, place := range w.places {
			r := &w.results[place]
			r.Cursor, r.Err = st.Partition(r.Partition).Cursor(), cmp.Or(r.Err, out.Lapses[i])
		}
		m.finish(h, w, &call.Acked{Results: w.results}, nil)
	}
	m.advance(h, c.ID)
}

func (d *orderedDelivery) lapsed(c *state.LapseCommand, out *state.Outcome, nacked bool) {
	for i, l := range c.Lapses {
		part, err := d.st.Partition(l.Partition), out.Lapses[i]
		if err != nil && err.Reason != model.ReasonThrottled || part.Fence() != l.Fence {
			continue
		}
		mem := d.at(l.Partition)
		if !nacked {
			mem.lapsing = false // not counted, maybe: it comes again all the same
		}
		if out.Ended[i] || part.IsAcked(l.Offset) || nacked && err != nil {
			continue
		}
		if nacked && mem.delivered <= l.Offset { // an earlier leader gave it
			mem.backFrom = min(mem.backFrom, l.Offset)
		}
		d.void(l.Partition, l.Offset)
	}
}

func (d *orderedDelivery) deadline(t *terms) model.Mono {
	at := d.settleAt
	if d.inheriting {
		at = min(at, d.m.lead.since.Add(t.ack))
	}
	for p := range d.partitions {
		mem := &d.partitions[p]
		if mem.isMoving() {
			at = min(at, mem.handover.began.Add(t.ack))
		}
		for i := 0; i < len(mem.leases) && !mem.lapsing; i++ {
			at = min(at, mem.leases[i].deadline)
		}
	}
	return at
}

func (d *orderedDelivery) nextChance(h group.Host) model.Mono {
	at := model.Never
	for _, active := range d.activeByOwner() { // order: a minimum
		for _, p := range active {
			at = min(at, d.noted(p).nextRedelivery(h.Now()))
		}
	}
	return at
}

// state.NackNumber is the number of a nack, in the session that its member has now.
func nackNumberOf(s *state.Subscription, req *call.NackCursors) state.NackNumber {
	mb := s.Member(req.Member)
	if mb == nil || req.Sequence == 0 {
		return state.NackNumber{}
	}
	return state.NackNumber{Session: mb.Joined(), Sequence: req.Sequence}
}

// lapseOf is that a message's delivery ends now.
func lapseOf(p *state.Partition, number model.Partition, o model.Offset) state.Lapse {
	return state.Lapse{Partition: number, Fence: p.Fence(), Offset: o, Before: p.Attempts(o), Limit: state.MaxFailed}
}
