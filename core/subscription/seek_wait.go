package subscription

import (
	"maps"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// A seek ends all leases, but not the handlers that are running. With key order, deliveries therefore wait until every
// holder of earlier messages has settled them. Otherwise a key could run in two members at once.
//
//	awaited -> settled   a member reports that its handlers have ended, or the last buffered message is acked or nacked
//	awaited -> overdue   its deadline passes, so that a holder that hangs or has gone does not block the subscription
//
// The wait ends when a pull finds no holder awaited. A new leader resumes it for the members that report, but it does
// not know which messages were buffered.

// seekWait is the leader's memory of that wait. The zero value is none.
type seekWait struct {
	generation model.Generation // of the latest seek
	// holders are by session. All buffering consumers count as one, because any caller can ack their messages.
	holders map[uint64]seekHolder
	// reportBy is the deadline of a member that reports.
	reportBy model.Mono
	buffered map[state.DeliveredMessage]bool // that are not settled yet
}

// bufferingConsumers is their key in seekWait.holders. Sessions count from 1.
const bufferingConsumers = 0

type seekHolder struct {
	deadline  model.Mono
	isSettled bool
}

func (s seekHolder) isAwaited(now model.Mono) bool { return !s.isSettled && now < s.deadline }

// seeked starts the wait for the latest seek, if the subscription has had one.
func (d *sharedDelivery) seeked(h group.Host, buffered []state.DeliveredMessage, t *terms) {
	var generation model.Generation
	for p := range d.st.Partitions() {
		generation = max(generation, d.st.Partitions()[p].Fence())
	}
	isNewSeek := generation > max(model.FirstGeneration(d.st.ID()), d.seekWait.generation)
	if !d.st.Keyed() || d.m.lastSeek.state == noSeek || !isNewSeek {
		return
	}
	earlier := d.seekWait
	d.seekWait = seekWait{
		generation: generation,
		holders:    map[uint64]seekHolder{},
		reportBy:   d.m.lastSeek.before.Add(t.ack),
		buffered:   map[state.DeliveredMessage]bool{},
	}
	w := &d.seekWait
	for _, mb := range d.st.Members() {
		w.holders[mb.Joined()] = seekHolder{deadline: d.seekDeadline(d.ls.sessions[mb.ID()], t)}
	}
	// The messages from before an earlier seek are no longer in the table, but may still be buffered.
	if holder := earlier.holders[bufferingConsumers]; holder.isAwaited(h.Now()) {
		w.holders[bufferingConsumers] = holder
		w.buffered = earlier.buffered
	}
	for _, m := range buffered {
		w.buffered[m] = true
	}
	if len(buffered) > 0 {
		w.renewBuffered(h.Now(), t)
	}
}

// seekDeadline returns until when a member is awaited, or 0 if it sends no reports as far as this leader knows.
func (d *sharedDelivery) seekDeadline(s *session, t *terms) model.Mono {
	switch {
	case s.reports:
		return d.seekWait.reportBy
	case s.inherited:
		// If it has reported only to an earlier leader, its handlers stop when that report is no longer valid.
		return min(d.seekWait.reportBy, d.m.lead.since.Add(min(t.session, t.ack)))
	}
	return 0
}

// renewBuffered gives the buffering consumers time for their next message.
func (w *seekWait) renewBuffered(now model.Mono, t *terms) {
	deadline := now.Add(min(t.ack, streamDeadline))
	w.holders[bufferingConsumers] = seekHolder{deadline: deadline, isSettled: len(w.buffered) == 0}
}

// settleBuffered takes an ack or a nack.
func (d *sharedDelivery) settleBuffered(h group.Host, offsets []call.PartitionOffset, deliveries []uint64) {
	w := &d.seekWait
	before := len(w.buffered)
	if before == 0 {
		return
	}
	for i, o := range offsets[:min(len(offsets), len(deliveries))] {
		at := state.Place{Partition: o.Partition, Offset: o.Offset}
		delete(w.buffered, state.DeliveredMessage{Place: at, Delivery: deliveries[i]})
	}
	if len(w.buffered) < before {
		t := d.m.terms(h, d.st.ID())
		w.renewBuffered(h.Now(), &t)
	}
}

// report settles a member that knows of the seek, and returns the partitions of the seeks that it does not know.
func (d *sharedDelivery) report(_ group.Host, req *call.ReportMember, _ *terms) (seeked []call.AssignedPartition) {
	w, session := &d.seekWait, d.ls.sessions[req.Member].joined
	if d.awaitsMembers() && !w.holders[session].isSettled {
		hasFinished := len(req.Report.Stale) == 0 && req.Report.Generation >= w.generation
		// The deadline is set again, because this report may be the member's first.
		w.holders[session] = seekHolder{deadline: w.reportBy, isSettled: hasFinished}
	}
	first := model.FirstGeneration(d.st.ID()) // no message was delivered below it
	for p := range d.st.Partitions() {
		if fence := d.st.Partitions()[p].Fence(); fence > max(req.Report.Generation, first) {
			seeked = append(seeked, call.AssignedPartition{Partition: model.Partition(p), Fence: fence})
		}
	}
	return seeked
}

func (d *sharedDelivery) awaitsMembers() bool { return d.seekWait.generation != 0 }

// forgetSessions stops waiting for the members that have left or died.
func (w *seekWait) forgetSessions(st *state.Subscription) {
	maps.DeleteFunc(w.holders, func(session uint64, _ seekHolder) bool {
		return session != bufferingConsumers && st.Session(session) == nil
	})
}

// nextDeadline returns the earliest deadline of the holders that are awaited, or model.Never if there are none.
func (w *seekWait) nextDeadline(now model.Mono) model.Mono {
	next := model.Never
	for _, holder := range w.holders { // order: it is a minimum
		if holder.isAwaited(now) {
			next = min(next, holder.deadline)
		}
	}
	return next
}

// blocksDelivery reports whether a pull must wait, and otherwise ends the wait.
func (w *seekWait) blocksDelivery(h group.Host) bool {
	if w.nextDeadline(h.Now()) == model.Never {
		*w = seekWait{}
		return false
	}
	h.Probe(probe.SeekAwaitsHandlers)
	return true
}

// lastSeek bounds the time of a coordinator's latest seek, of any subscription. Every replica keeps it in memory, so
// that a new leader can resume the waits of the previous one.
type lastSeek struct {
	state  seekKnowledge
	before model.Mono // with seekSeen
}

type seekKnowledge uint8

const (
	noSeek seekKnowledge = iota
	seekSeen
	seekInSnapshot // a snapshot may cover a seek, at the latest when this replica next reads its clock
)

// observe precedes an entry or a leadership. c may be nil.
func (s *lastSeek) observe(h group.Host, c state.Command) {
	movesCursors := false
	switch c.(type) {
	case *state.SeekCommand, *state.ImportCommand, *state.RestoreCommand:
		movesCursors = true
	}
	if movesCursors || s.state == seekInSnapshot {
		*s = lastSeek{state: seekSeen, before: h.Now()}
	}
}
