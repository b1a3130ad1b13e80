package subscription

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// serveAck judges each partition as far as the leader's memory goes; the fence
// is judged by apply. What apply has to see goes into the next Ack entry.
func (m *Machine) serveAck(h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.AckCursors) {
	if len(req.UpTo)+len(req.Offsets) == 0 {
		m.finish(h, w, nil, model.Invalid("up_to", "must name at least one partition to acknowledge"))
		return
	}
	ls.renew(req.Member, h.Now())
	w.results, w.items, w.places = nil, nil, nil
	ends := endsOf(req.Ends)
	for _, want := range wantsOf(st, req) {
		result := call.AckResult{Partition: want.Partition, Err: want.err}
		if result.Err == nil && !want.Void {
			result.Err = m.delivery(st).checkDelivered(want, ends)
		}
		if result.Err == nil {
			m.scope(st).observeAck(h, req.Member, want)
			w.items, w.places = append(w.items, want.AckItem), append(w.places, len(w.results))
		}
		w.results = append(w.results, result)
	}
	if len(w.items) == 0 {
		m.confirm(h, w, &call.Acked{Results: w.results}, nil)
		return
	}
	m.hold(w)
	m.lead.acks = append(m.lead.acks, w)
	m.flushAcks(h)
}

// want is what an ack asks of one partition.
type want struct {
	state.AckItem
	lastDelivery uint64 // named for the highest offset; 0: none
	err          *model.Error
}

// wantsOf gathers an ack by partition, in the order named.
func wantsOf(st *state.Subscription, req *call.AckCursors) (wants []want) {
	place := make(map[model.Partition]int, len(req.UpTo))
	at := func(p model.Partition) *want {
		if n := len(wants) - 1; n >= 0 && wants[n].Partition == p {
			return &wants[n]
		}
		i, ok := place[p]
		if !ok {
			i = len(wants)
			place[p] = i
			wants = append(wants, want{AckItem: state.AckItem{Partition: p}, err: st.InRange(p)})
		}
		return &wants[i]
	}
	for _, o := range req.UpTo {
		w := at(o.Partition)
		w.Next = max(w.Next, o.Offset)
	}
	offsets, ascending := req.Offsets, true
	for i, o := range offsets {
		named := len(wants)
		at(o.Partition)
		if i > 0 && len(wants) == named && (offsets[i-1].Partition != o.Partition || offsets[i-1].Offset > o.Offset) {
			ascending = false
		}
	}
	if !ascending { // ascending, adding costs nothing
		offsets = slices.Clone(offsets)
		slices.SortFunc(offsets, func(a, b call.PartitionOffset) int { return cmp.Compare(a.Offset, b.Offset) })
	}
	for _, o := range offsets {
		if w := at(o.Partition); o.Offset == math.MaxUint64 {
			w.err = cmp.Or(w.err, model.Invalid("offsets", "%d is not a valid offset", o.Offset))
		} else {
			w.Ahead.AddOne(o.Offset)
		}
	}
	for i, delivery := range req.Deliveries[:min(len(req.Deliveries), len(req.Offsets))] {
		if w := at(req.Offsets[i].Partition); req.Offsets[i].Offset+1 == w.End() {
			w.lastDelivery = max(w.lastDelivery, delivery)
		}
	}
	for i := range wants {
		w := &wants[i]
		w.Void = w.err == nil && !st.Accepts(req.Member, req.Generation, w.Partition)
	}
	return wants
}

func endsOf(list []call.PartitionOffset) map[model.Partition]model.Offset {
	ends := make(map[model.Partition]model.Offset, len(list))
	for _, e := range list {
		ends[e.Partition] = e.Offset
	}
	return ends
}

// flushAcks proposes all acks that wait, as one entry, unless one is under way.
func (m *Machine) flushAcks(h group.Host) {
	l := m.lead
	if l == nil || l.acking || len(l.acks) == 0 {
		return
	}
	waits, limit := m.takeAcks(h)
	c := &state.AckCommand{Acks: make([]state.Ack, 0, len(waits)), Limit: limit, Partial: true}
	for _, w := range waits {
		req := w.req.(*call.AckCursors)
		if req.WhileLeased || m.checksDeliveries(w.id) {
			c.Leases = appendAckedLeases(c.Leases, len(c.Acks), req)
		}
		c.Acks = append(c.Acks, state.Ack{ID: w.id, Member: req.Member, Generation: req.Generation, Items: w.items})
	}
	l.acking = m.proposeFor(h, c, waits...)
	m.flushAcks(h) // if that failed, no entry will flush the acks that it left out
}

func (m *Machine) ackApplied(h group.Host, p *proposal, c *state.AckCommand, out state.Outcome) {
	m.lead.acking = false
	for i, w := range p.waits {
		for j, place := range w.places {
			w.results[place] = out.Acks[i][j]
		}
		m.finish(h, w, &call.Acked{Results: w.results, Refused: out.Refused[i]}, nil)
	}
	m.flushAcks(h)
	// What was all acked may now be given away, and there is room for more.
	woken := map[model.SubscriptionID]bool{}
	for _, a := range c.Acks {
		if ls := m.lead.subscriptions[a.ID]; ls != nil && ls.awaitsAcks() {
			m.advance(h, a.ID)
		} else if !woken[a.ID] {
			woken[a.ID] = true
			m.wake(h, a.ID)
		}
	}
}

// awaitsAcks reports whether an ack can make a structural command due.
func (ls *leadSubscription) awaitsAcks() bool {
	return ls.delivery != nil && ls.delivery.awaitsMembers()
}

// serveNack gives messages back.
func (m *Machine) serveNack(
	h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.NackCursors,
) {
	switch {
	case len(req.Offsets) == 0:
		m.finish(h, w, nil, model.Invalid("offsets", "must name at least one message to nack"))
		return
	case req.Delay < 0 || req.Delay > call.MaxBackoff:
		m.finish(h, w, nil, model.Invalid("delay", "is %v; at most %v is allowed", req.Delay, call.MaxBackoff))
		return
	}
	ls.renew(req.Member, h.Now())
	m.scope(st).observeNack(h, w, req)
	m.delivery(st).nack(h, w, req)
}

// serveExtend renews a session and sets the deadlines of leases.
func (m *Machine) serveExtend(
	h group.Host, w *wait, st *state.Subscription, ls *leadSubscription, req *call.ExtendLeases,
) {
	if err := checkExtension(req.Extension); err != nil {
		m.finish(h, w, nil, err)
		return
	}
	hasSession := st.Member(req.Member) != nil && !ls.leavingNow(req.Member)
	needsResults := st.ExactlyOnce().On && len(req.Offsets) > 0
	if !hasSession && !needsResults && !anyDetached(st, req.Offsets) {
		m.confirm(h, w, nil, sessionOver(st, req.Member))
		return
	}
	done, err := m.extendLeases(h, st, ls, req)
	if err != nil {
		m.finish(h, w, nil, err)
		return
	}
	m.finishExtend(h, w, st, req.Member, done.entry, &call.Acked{Results: done.results, Refused: done.refused})
}

func checkExtension(by time.Duration) *model.Error {
	if by != 0 && (by < call.MinTimeout || by > call.MaxTimeout) {
		return model.Invalid("extension", "is %v; use %v to %v", by, call.MinTimeout, call.MaxTimeout)
	}
	return nil
}

// extendedLeases is the outcome of an extension in the leader's memory.
type extendedLeases struct {
	results []call.AckResult       // by partition
	expired []call.PartitionOffset // see call.Assignment
	refused []call.RefusedLease    // with exactly-once delivery
	entry   *state.ExtendCommand   // for finishExtend
	// expiring says that the end of a named lease is proposed, and not applied yet.
	expiring bool
}

func (m *Machine) extendLeases(
	h group.Host, st *state.Subscription, ls *leadSubscription, req *call.ExtendLeases,
) (extendedLeases, *model.Error) {
	ls.renew(req.Member, h.Now())
	t := m.terms(h, st.ID())
	if req.Extension != 0 {
		t.ack = req.Extension
	}
	return m.delivery(st).extend(h, req, &t)
}
