package subscription

import (
	"math"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A pull reads messages before an entry leases them, so a read is wasted if other pulls
// take the messages first. The leader therefore queues the pulls of a shared subscription
// and admits only as many as the messages known to exist can satisfy. When none are known,
// one pull watches the end of the log for all. Admission affects only cost: the lease
// entry decides who gets a message, and a new leader starts without reservations.
// A backlog is divided into ranges instead; see reserve.go.

// reservation is an admitted pull whose lease entry has not been applied yet.
type reservation struct {
	session  uint64
	scope    *call.Scope
	messages uint64 // 0: the pull watches the end of the log
	expires  model.Mono
	ranges   []offered // if it reserves ranges; see reserve.go
	read     bool      // its delivery has arrived
}

// readAhead is what pulls have reported of a partition's log.
type readAhead struct {
	end      model.Offset // the log reaches at least this far
	messages uint64       // in the latest read; concurrent pulls can share no more
}

// recordRead notes what a session's pull has read.
func (d *sharedDelivery) recordRead(session uint64, req *call.Deliver) {
	if i := slices.IndexFunc(d.reservations, func(r reservation) bool { return r.isOf(session, req.Scope) }); i >= 0 {
		d.reservations[i].read = true
	}
	for _, b := range []*backlog{d.summaries.all, d.summaries.untried} {
		if b != nil {
			b.supply = nil
		}
	}
	for _, end := range req.Ends {
		if d.st.InRange(end.Partition) == nil {
			read := &d.at(end.Partition).read
			read.end = max(read.end, end.Offset)
		}
	}
	ranges := req.Ranges
	for _, r := range ranges {
		d.at(r.Partition).read.messages = 0
	}
	for _, r := range ranges {
		read := &d.at(r.Partition).read
		read.end = max(read.end, r.To)
		read.messages += uint64(r.To - r.From)
	}
}

// known counts the messages of a partition that are known to exist and can be leased.
func (d *sharedDelivery) known(b *backlog, p model.Partition, t *terms) uint64 {
	part, read, n := d.st.Partition(p), d.at(p).read, b.partitions[p].ready
	if edge := part.Edge(); edge < read.end {
		n += min(uint64(read.end-edge)-part.Acked().Within(edge, read.end), t.windowRoom(part))
	}
	return n
}

// supply estimates the messages that the pulls of one scope can take.
type supply struct {
	scope  *call.Scope
	known  uint64
	shared uint64 // among pulls without ranges of their own
	open   bool   // some partition can deliver
}

// supply is computed once for a run of pulls with one scope, as an entry wakes them.
func (d *sharedDelivery) supply(b *backlog, t *terms) *supply {
	if b.supply != nil && b.supply.scope.Equal(t.scope) {
		return b.supply
	}
	s := &supply{scope: t.scope}
	for i := range d.st.Partitions() {
		p := model.Partition(i)
		if !t.scope.Has(p) {
			continue
		}
		known := d.known(b, p, t)
		s.known += known
		s.shared += min(known, max(d.at(p).read.messages, 1))
		s.open = s.open || t.windowRoom(&d.st.Partitions()[i]) > 0
	}
	b.supply = s
	return s
}

// noShareLimit stands for a pull that may take any amount.
const noShareLimit = math.MaxUint32

// dividesBacklog reports whether a pull gets only its equal share. A member gives messages back when its jobs have
// become slower, and the others do not know that yet. Each of them in turn would take all of those messages, and keep
// them for seconds.
func (d *sharedDelivery) dividesBacklog(now model.Mono) bool {
	return len(d.st.Members()) > 2 && isWithin(d.givenBackAt, now, waitMemory)
}

func (d *sharedDelivery) equalShare(available uint64) uint64 {
	if available == 0 {
		return noShareLimit
	}
	members := uint64(len(d.st.Members()))
	return (available + members - 1) / members
}

// messageShare returns the most messages for one pull.
func (d *sharedDelivery) messageShare(now model.Mono, b *backlog, t *terms) uint64 {
	if d.st.Keyed() || !d.dividesBacklog(now) {
		return noShareLimit
	}
	return d.equalShare(d.supply(b, t).known)
}

// headShare returns the most heads for one pull, with key order. Each comes with the later messages of its key.
func (d *sharedDelivery) headShare(now model.Mono, b *backlog) uint64 {
	if !d.st.Keyed() || !d.dividesBacklog(now) {
		return noShareLimit
	}
	var heads uint64
	for i := range b.partitions {
		heads += b.partitions[i].ready
	}
	return d.equalShare(heads)
}

// waitsItsTurn reports whether a pull stays behind the reservations, which hold so many messages.
// A pull without a wait queues only behind reads that are about to finish. A pull whose
// wait ends in the queue checks the log itself, unless other pulls are draining it.
func (d *sharedDelivery) waitsItsTurn(w *wait, reserved uint64, now model.Mono) bool {
	return d.m.mayLinger(w, now) && (w.req.(*call.Grant).Wait > 0 || reserved > 0) || d.draining(w, now)
}

// draining reports whether other pulls got messages during a wait that has ended.
func (d *sharedDelivery) draining(w *wait, now model.Mono) bool {
	return w.until != 0 && now >= w.until && d.st.Deliveries() != d.worker(w.req.(*call.Grant).Member).queuedAfter
}

// admit reports whether a pull may read now, and reserves messages for it if so.
func (d *sharedDelivery) admit(w *wait, b *backlog, now model.Mono, t *terms) bool {
	req := w.req.(*call.Grant)
	s, c := d.ls.sessions[req.Member], d.worker(req.Member)
	yields := c.yieldsToSuspect(req, b, b.member(s.joined), now)
	if yields || b.isolates(s.joined) {
		return false
	}
	if b.member(keyHolder(req, s.joined)).keyReady {
		return true // no other member can take these messages
	}
	supply := d.supply(b, t).shared
	if t.total != 0 {
		supply = min(supply, t.total-min(b.leased, t.total))
	}
	if supply == 0 && !d.supply(b, t).open {
		return false
	}
	want := min(uint64(req.MaxMessages), t.credit.messages)
	if b.suspects > 0 {
		want = min(want, 1)
	}
	pulls, reserved := d.reservedAhead(req.Scope)
	if pulls > 0 && reserved >= supply && d.waitsItsTurn(w, reserved, now) {
		w.queued = true
		return false
	}
	r := reservation{session: s.joined, scope: req.Scope, messages: min(want, supply-min(reserved, supply)),
		expires: now.Add(reservationTimeout)}
	if c.overtaken > 0 && req.Wait <= 0 {
		r.messages = max(r.messages, min(want, 1)) // the pulls that lost with it retry one by one
	}
	if r.messages == 0 && !d.draining(w, now) { // the gateway does not report a read that finds nothing
		if r.expires = min(r.expires, now.Add(req.Wait)); w.until != 0 {
			r.expires = min(r.expires, w.until)
		}
	}
	d.reservations = append(d.reservations, r)
	return true
}

// demand returns how many messages of a partition a pull should read: its own, and twice as many
// for each other member, which may lease them first and is admitted by what this pull reports.
// It returns 0 if no count is known to be enough.
func (d *sharedDelivery) demand(req *call.Grant, b *backlog) uint64 {
	searches := d.searches(b) || d.worker(req.Member).overtaken > 0
	if searches || req.Detached != nil { // any number of detached callers can use one member name
		return 0
	}
	return uint64(req.MaxMessages) * uint64(2*len(d.st.Members())-1)
}

// searches reports whether pulls need particular messages, which any number of others may precede.
func (d *sharedDelivery) searches(b *backlog) bool {
	return d.st.Keyed() || d.ls.settings.Filter != "" || b.suspects > 0
}

// release ends a pull's reservation.
func (d *sharedDelivery) release(session uint64, scope *call.Scope) {
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool { return r.isOf(session, scope) })
}

func (d *sharedDelivery) forgetSessions() {
	d.workers.prune(d.st)
	d.seekWait.forgetSessions(d.st)
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool { return d.st.Session(r.session) == nil })
}

func (d *sharedDelivery) audit(a *audit.Report) {
	a.AtMost("sessions of a delivery mode", len(d.workers), len(d.st.Members()))
	d.auditLeases(a)
	for _, r := range d.reservations {
		a.Require("reservations end with their session", d.st.Session(r.session) != nil)
	}
}

func (d *sharedDelivery) nextChance(h group.Host) model.Mono {
	t := d.m.terms(h, d.st.ID())
	at := min(d.backlog(h, &t).expires, d.seekWait.nextDeadline(h.Now()))
	for _, r := range d.reservations {
		if r.expires > h.Now() {
			at = min(at, r.expires)
		}
	}
	return at
}

func (d *sharedDelivery) hasUngranted(h group.Host, mb *state.Member, granted grantedFrom, t *terms) bool {
	b := d.backlog(h, t)
	for p := range d.st.Partitions() {
		part, pb := &d.st.Partitions()[p], &b.partitions[p]
		if !t.scope.Has(model.Partition(p)) {
			continue
		}
		_, isGranted := granted.first[model.Partition(p)]
		if !isGranted && p >= len(granted.first) && part.Edge() == 0 {
			return true // the partition was added after the grant
		}
		if pb.ready == 0 && !b.member(mb.Joined()).keyReady {
			continue
		}
		shut := pb.unavailable(d.noted(model.Partition(p)), mb.Joined(), h.Now(), t)
		o, ok := opening(part, model.Partition(p), shut, state.Interval{From: part.Cursor(), To: part.Edge()})
		if ok && granted.misses(o.Partition, o.From) {
			return true
		}
	}
	return false
}
