package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Deliveries report how far the logs reach. While enough messages are
// known to exist and any of them will do, each waiting pull reserves ranges of its own and reads
// nothing else. Other pulls reserve counts, as dispatch.go describes.

const (
	// maxRangeLosses is how often in a row a member may lose its ranges before it reads spare messages.
	maxRangeLosses = 2

	// Further pulls queue once so many are reading ranges with so many messages. More reads at once would
	// only slow each other until their reservations expire.
	maxRangeReads    = 32
	maxRangeMessages = 16 << 10
)

// queuesBehindRanges reports whether a pull must wait for reads of ranges to finish.
func (d *sharedDelivery) queuesBehindRanges(w *wait, now model.Mono) bool {
	reads, messages := 0, uint64(0)
	for i := range d.reservations {
		if r := &d.reservations[i]; len(r.ranges) > 0 && !r.read {
			reads, messages = reads+1, messages+r.messages
		}
	}
	return reads >= maxRangeReads && messages >= maxRangeMessages && d.waitsItsTurn(w, messages, now)
}

// knownEnd returns an offset that a partition's log has reached.
func (d *sharedDelivery) knownEnd(p model.Partition) model.Offset {
	return max(d.at(p).read.end, d.st.Partition(p).Edge())
}

// mayReserve reports whether a pull qualifies for ranges, and enough unreserved messages are known.
func (d *sharedDelivery) mayReserve(h group.Host, req *call.Grant, want uint64, b *backlog, t *terms) bool {
	session := d.ls.sessions[req.Member].joined
	if d.searches(b) || b.isolates(session) || req.Wait <= 0 || want == 0 ||
		d.worker(req.Member).overtaken >= maxRangeLosses || h.Now() < d.rangesFrom {
		return false
	}
	_, reserved := d.reservedAhead(req.Scope)
	want += reserved
	return d.supply(b, t).known >= want && (t.total == 0 || b.leased+want <= t.total)
}

// reserveRanges returns ranges with the messages that a pull wants, or nil if it must reserve a count.
// A range at the known end of a log is included too, because only a read finds more there.
func (d *sharedDelivery) reserveRanges(h group.Host, req *call.Grant, order turn, b *backlog, t *terms) []offered {
	session := d.ls.sessions[req.Member].joined
	want := min(uint64(req.MaxMessages), t.credit.messages)
	if !d.mayReserve(h, req, want, b, t) {
		return nil
	}
	reserved := make([]state.Intervals, len(d.st.Partitions()))
	for _, r := range d.reservations {
		for _, o := range r.ranges {
			reserved[o.Partition].Add(state.Interval{From: o.From, To: o.To})
		}
	}
	ranges := slices.DeleteFunc(d.offer(h, session, order, reserved, t), func(o offered) bool {
		return o.From > d.knownEnd(o.Partition) // another pull is reading at the end
	})
	missing := want
	for i := range ranges {
		o, part := &ranges[i], d.st.Partition(ranges[i].Partition)
		if reserved[o.Partition].Within(part.Edge(), state.NoEnd)+missing > t.windowRoom(part) {
			return nil
		}
		o.limit(missing)
		if missing -= o.countBelow(d.knownEnd(o.Partition)); missing == 0 {
			d.reservations = append(d.reservations, reservation{session: session, scope: req.Scope, messages: want,
				expires: h.Now().Add(reservationTimeout), ranges: ranges[:i+1]})
			return ranges[:i+1]
		}
	}
	return nil
}

// endReservations drops the expired reservations, and that of a session which pulls again.
func (d *sharedDelivery) endReservations(session uint64, scope *call.Scope, now model.Mono) {
	d.reservations = slices.DeleteFunc(d.reservations, func(r reservation) bool {
		ends := r.expires <= now || r.isOf(session, scope)
		if ends && len(r.ranges) > 0 && !r.read {
			d.rangesFrom = now.Add(rangePause)
		}
		return ends
	})
}
