package subscription

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A shared grant lists ranges in the order in which the pull should take them. Old messages, which lie
// below a partition's edge, come before new ones. So that failing messages starve nothing:
//
//   - After a delivery of only old messages with a redelivery among them, new messages go first.
//   - Old and new messages each rotate through the partitions.
//   - Within a partition, redeliveries continue after the previous one.

// offered is a range that a pull may read.
type offered struct {
	call.Range
	taken   []call.Range // of it, not to be handed out
	old     bool         // it begins below the edge
	resumes bool         // it continues the partition's sweep
}

// turn is the order of one grant.
type turn struct {
	newFirst  bool
	sweeps    bool            // redeliveries continue after the previous one
	lookAhead bool            // see lookahead.go
	headsOnly bool            // of old messages, it offers only the first of each idle key
	origin    model.Partition // where its new messages begin
}

// nextTurn decides the order of a member's grant.
func (d *sharedDelivery) nextTurn(h group.Host, c *competing, mb memberBacklog, b *backlog, allowed *terms) turn {
	// A pull that got nothing tries the other order, because what came first may be unreadable.
	t := turn{newFirst: c.overtaken%2 == 1, origin: d.next}
	switch {
	case allowed.credit.retries == 0: // the oldest untried messages go first
	case b.suspects > 0:
	case !d.st.Keyed():
		t.newFirst, t.sweeps = t.newFirst != d.redelivered, true
	case d.looksAhead(c, mb, h.Now()):
		t.lookAhead, t.sweeps = true, true
		t.headsOnly = b.hasHeads()
		t.newFirst = !t.headsOnly || !d.headsFirst
	}
	return t
}

func (b *backlog) hasHeads() bool {
	return slices.ContainsFunc(b.partitions, func(p partitionBacklog) bool { return len(p.heads) > 0 })
}

// offer returns the ranges that a session may read, without those in reserved, which may be nil.
func (d *sharedDelivery) offer(
	h group.Host, holder uint64, order turn, reserved []state.Intervals, t *terms,
) []offered {
	all := make([]offered, 0, len(d.st.Partitions()))
	ahead, b := int(d.m.aheadLimit(h)), d.backlog(h, t)
	for i := range d.st.Partitions() {
		n, part, pb := model.Partition(i), &d.st.Partitions()[i], &b.partitions[i]
		if !t.scope.Has(n) {
			continue
		}
		edge, full := part.Edge(), t.windowRoom(part) == 0
		if full && !d.st.Keyed() && pb.ready == 0 {
			continue
		}
		var shut state.Intervals
		if order.headsOnly {
			shut = pb.heads.Holes(part.Cursor(), edge)
		} else {
			shut = pb.unavailable(d.noted(n), holder, h.Now(), t)
		}
		if full && !d.st.Keyed() { // only the failed messages have their place in the window
			shut.AddAll(part.FailedOffsets().Holes(part.Cursor(), edge), 0)
		}
		if reserved != nil {
			shut.AddAll(reserved[i], 0)
		}
		var sweep state.Interval
		// At the limit of acked ranges, the ack of the message at the cursor may be the only one accepted.
		if order.sweeps && len(part.Acked()) < ahead {
			sweep = d.at(n).sweep
		}
		sweep = state.Interval{From: min(max(sweep.From, part.Cursor()), edge), To: min(max(sweep.To, part.Cursor()), edge)}
		bounds := []model.Offset{part.Cursor(), sweep.From, sweep.To, edge, state.NoEnd}
		for k, from := range bounds[:len(bounds)-1] {
			x := state.Interval{From: from, To: bounds[k+1]}
			if o, ok := opening(part, n, shut, x); ok && (o.old || !full) {
				o.resumes = x == sweep
				all = append(all, o)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b offered) int { return cmp.Compare(d.rank(&a, order), d.rank(&b, order)) })
	return all
}

// rank orders the ranges of a grant.
func (d *sharedDelivery) rank(o *offered, order turn) int {
	rank := 2 * d.distance(d.next, o.Partition)
	if o.old {
		rank = 2 * d.distance(*d.oldRotation(order), o.Partition)
	}
	if !o.resumes {
		rank++
	}
	if o.old == order.newFirst {
		rank += 2 * len(d.st.Partitions())
	}
	return rank
}

// oldRotation returns where a grant's old messages begin. Look-aheads alternate with other grants, so
// with one rotation each kind could always get the same partitions.
func (d *sharedDelivery) oldRotation(order turn) *model.Partition {
	if order.lookAhead {
		return &d.nextHeads
	}
	return &d.nextOld
}

// distance counts the steps from one partition to another, wrapping around.
func (d *sharedDelivery) distance(from, to model.Partition) int {
	n := len(d.st.Partitions())
	return (int(to)%n - int(from)%n + n) % n
}

// fill puts ranges into a grant. Concurrent pulls begin at different partitions.
func (d *sharedDelivery) fill(resp *call.Granted, ranges []offered, order turn) {
	for _, o := range ranges {
		resp.Ranges, resp.Acked = append(resp.Ranges, o.Range), append(resp.Acked, o.taken...)
	}
	slices.SortFunc(resp.Acked, func(a, b call.Range) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	switch {
	case len(ranges) == 0:
	case ranges[0].old:
		*d.oldRotation(order) = ranges[0].Partition + 1
	default:
		d.next = ranges[0].Partition + 1
	}
}

// rotate continues the turns after a delivery, whose ranges are still in the order of their grant.
func (d *sharedDelivery) rotate(order turn, got *state.Leased) {
	last := got.Ranges[len(got.Ranges)-1].Partition
	if !got.Fresh {
		*d.oldRotation(order) = last + 1
	} else if d.distance(order.origin, last) >= d.distance(order.origin, d.next) {
		d.next = last + 1 // unless later grants have moved further
	}
	d.redelivered = false
	for _, r := range got.Ranges {
		// The failures of an outage have used no attempt.
		if isRetry := d.st.Partition(r.Partition).Failure(r.From) != nil; !isRetry {
			continue
		}
		d.redelivered = !got.Fresh
		if !order.sweeps {
			continue
		}
		// A sweep ends at the edge of its start. Otherwise a stream of new failures would keep it from wrapping.
		if sweep := &d.at(r.Partition).sweep; sweep.From <= r.From && r.To <= sweep.To {
			sweep.From = r.To
		} else {
			*sweep = state.Interval{From: r.To, To: max(r.To, d.st.Partition(r.Partition).Edge())}
		}
	}
	if order.headsOnly {
		d.headsFirst = order.newFirst
	}
}

// ascending returns a delivery's ranges with those of each partition in order of their offsets.
func (d *sharedDelivery) ascending(ranges []call.Range) []call.Range {
	if len(ranges) > 1 {
		first := ranges[0].Partition
		slices.SortFunc(ranges, func(a, b call.Range) int {
			return cmp.Or(d.distance(first, a.Partition)-d.distance(first, b.Partition), cmp.Compare(a.From, b.From))
		})
	}
	return ranges
}

// limit ends the offer after a number of available messages.
func (o *offered) limit(messages uint64) {
	end, n := o.From+model.Offset(messages), 0
	for ; n < len(o.taken) && o.taken[n].From < end; n++ {
		end += o.taken[n].To - o.taken[n].From
	}
	if o.To == 0 || end < o.To {
		o.To, o.taken = end, o.taken[:n]
	}
}

// countBelow counts the available messages of a limited offer below an offset.
func (o *offered) countBelow(end model.Offset) uint64 {
	end = max(min(end, o.To), o.From)
	n := end - o.From
	for _, r := range o.taken {
		n -= min(r.To, end) - min(r.From, end)
	}
	return uint64(n)
}

// opening returns the messages of an interval that are neither acked nor shut, or false if there are none.
func opening(p *state.Partition, n model.Partition, shut state.Intervals, within state.Interval) (offered, bool) {
	o := offered{Range: call.Range{Partition: n, From: within.From, To: within.To, Attempt: 1}}
	for i, k := p.Acked().At(o.From), shut.At(o.From); o.From < o.To && (i < len(p.Acked()) || k < len(shut)); {
		var x state.Interval
		if k == len(shut) || i < len(p.Acked()) && p.Acked()[i].From < shut[k].From {
			x, i = p.Acked()[i], i+1
		} else {
			x, k = shut[k], k+1
		}
		switch n := len(o.taken); {
		case x.From <= o.From:
			o.From = max(o.From, x.To)
		case x.From >= o.To:
			i, k = len(p.Acked()), len(shut)
		case n > 0 && x.From <= o.taken[n-1].To:
			o.taken[n-1].To = max(o.taken[n-1].To, x.To)
		case n == maxTold:
			o.To = x.From
		default:
			o.taken = append(o.taken, call.Range{Partition: o.Partition, From: x.From, To: x.To})
		}
	}
	if n := len(o.taken); n > 0 && o.taken[n-1].To >= o.To {
		o.To, o.taken = o.taken[n-1].From, o.taken[:n-1]
	}
	ok := o.From < o.To
	if o.old = o.From < p.Edge(); o.To == state.NoEnd {
		o.To = 0
	}
	return o, ok
}
