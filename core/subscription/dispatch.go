package subscription

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/internal/host"
	"github.com/tapedeck/tapedeck/core/model"
)

// A pull reads messages before an entry leases them, so a read is wasted if other pulls
// take the messages first. The leader therefore queues the pulls of a shared subscription
// and admits only as many as the messages known to exist can satisfy. When none are known,
// one pull watches the end of the log for all. Admission affects only cost: the lease
// entry decides who gets a message, and a new leader starts without reservations.

// reservationTimeout bounds how long a pull that failed, or that reads slowly, delays others.
const reservationTimeout = 250 * time.Millisecond

// reservation is an admitted pull whose lease entry has not been applied yet.
type reservation struct {
	session  uint64
	messages uint64 // 0: the pull watches the end of the log
	expires  model.Mono
}

// readAhead is what pulls have reported of a partition's log.
type readAhead struct {
	end      model.Offset // the log reaches at least this far
	messages uint64       // in the latest read; concurrent pulls can share no more
}

// recordRead notes the ranges that a pull has read.
func (d *sharedDelivery) recordRead(ranges []call.Range) {
	for _, r := range ranges {
		d.at(r.Partition).read.messages = 0
	}
	for _, r := range ranges {
		read := &d.at(r.Partition).read
		read.end = max(read.end, r.To)
		read.messages += uint64(r.To - r.From)
	}
}

// available estimates the messages of a partition that concurrent pulls can share.
func (d *sharedDelivery) available(b *backlog, p model.Partition) uint64 {
	part, read, n := &d.st.partitions[p], d.at(p).read, b.partitions[p].ready
	if edge := part.edge(); edge < read.end {
		n += min(uint64(read.end-edge)-part.acked.within(edge, read.end), part.windowRoom())
	}
	return min(n, max(read.messages, 1))
}

// supply returns the estimate for all partitions, and whether any partition can deliver.
func (d *sharedDelivery) supply(b *backlog, t *terms) (messages uint64, open bool) {
	for i := range d.st.partitions {
		messages += d.available(b, model.Partition(i))
		open = open || d.st.partitions[i].windowRoom() > 0
	}
	if t.total != 0 {
		messages = min(messages, t.total-min(b.leased, t.total))
	}
	return messages, open || messages > 0
}

// admit reports whether a pull may read now, and reserves messages for it if so.
func (d *sharedDelivery) admit(w *wait, b *backlog, now model.Mono, t *terms) bool {
	req := w.req.(*call.Grant)
	s, c := d.ls.sessions[req.Member], d.worker(req.Member)
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool {
		return r.expires <= now || r.session == s.joined
	})
	if b.isolates(s.joined) {
		return false
	}
	if b.member(keyHolder(req, s.joined)).keyReady {
		return true // no other member can take these messages
	}
	supply, open := d.supply(b, t)
	if !open {
		return false
	}
	want, reserved := min(uint64(req.MaxMessages), b.room(s.joined, t)), uint64(0)
	if len(b.suspects) > 0 {
		want = min(want, 1)
	}
	for _, r := range d.reservations {
		reserved += r.messages
	}
	// A pull without a wait queues only behind reads that are about to finish. A pull whose
	// wait ends in the queue checks the log itself, unless other pulls are draining it.
	queues := d.m.mayLinger(w, now) && (req.Wait > 0 || reserved > 0)
	draining := w.until != 0 && now >= w.until && d.st.deliveries != c.queuedAfter
	if len(d.reservations) > 0 && reserved >= supply && (queues || draining) {
		w.queued = true
		return false
	}
	r := reservation{s.joined, min(want, supply-min(reserved, supply)), now.Add(reservationTimeout)}
	if c.overtaken && req.Wait <= 0 {
		r.messages = max(r.messages, min(want, 1)) // the pulls that lost with it retry one by one
	}
	if r.messages == 0 && !draining { // the gateway does not report a read that finds nothing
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
	searches := d.st.keyed || d.ls.settings.Filter != "" || len(b.suspects) > 0 || d.worker(req.Member).overtaken
	if searches || req.Detached != nil { // any number of detached callers can use one member name
		return 0
	}
	return uint64(req.MaxMessages) * uint64(2*len(d.st.members)-1)
}

// release ends a session's reservation.
func (d *sharedDelivery) release(session uint64) {
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool { return r.session == session })
}

func (d *sharedDelivery) forgetSessions() {
	d.workers.prune(d.st)
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool { return d.st.session(r.session) == nil })
}

func (d *sharedDelivery) audit(a *audit.Report) {
	a.AtMost("sessions of a delivery mode", len(d.workers), len(d.st.members))
	for _, r := range d.reservations {
		a.Require("reservations end with their session", d.st.session(r.session) != nil)
	}
}

func (d *sharedDelivery) nextChance(h host.Group) model.Mono {
	t := d.m.terms(h, d.st.id)
	at := d.backlog(h, &t).expires
	for _, r := range d.reservations {
		if r.expires > h.Now() {
			at = min(at, r.expires)
		}
	}
	return at
}

func (d *sharedDelivery) hasUngranted(h host.Group, mb *member, granted grantedFrom, t *terms) bool {
	b := d.backlog(h, t)
	for p := range d.st.partitions {
		part, pb := &d.st.partitions[p], &b.partitions[p]
		if pb.ready == 0 && !b.member(mb.joined).keyReady {
			continue
		}
		o := part.opening(model.Partition(p), pb.unavailable(part, mb.joined, h.Now(), t))
		if o.old && granted.misses(o.Partition, o.From) {
			return true
		}
	}
	return false
}
