package subscription

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/group"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file counts the messages that retention deletes before they are acknowledged; see core/internal/loss.
// Counting moves no cursor. A pull does that, so that its consumer learns of the range.

// lossCommand records a log start for subscriptions of the partition's topic.
type lossCommand struct {
	start   place
	readers []lossReader
}

type lossReader struct {
	id     model.SubscriptionID
	atMost bool // the leader knows that a count would be an upper bound
}

func (*lossCommand) kind() kind { return kindLoss }

// Code implements wire.Coder.
func (v *lossCommand) Code(c *wire.Codec) {
	codePlace(c, &v.start)
	wire.Slice(c, &v.readers, func(c *wire.Codec, r *lossReader) {
		wire.Uint(c, &r.id)
		c.Bool(&r.atMost)
	})
}

func (v *lossCommand) apply(s *state) (out outcome) {
	for _, reader := range v.readers {
		sub := s.subscriptions[reader.id]
		if sub == nil || sub.inRange(v.start.partition) != nil {
			continue
		}
		part := &sub.partitions[v.start.partition]
		from := max(part.cursor, part.logStart)
		part.logStart = max(part.logStart, v.start.offset)
		lost := part.unhandled(from, part.logStart)
		if len(lost) == 0 {
			continue
		}
		event := loss.Event{Reader: "subscription " + sub.ref, Topic: sub.topic, Partition: v.start.partition,
			From: lost[0].from, To: lost[len(lost)-1].to, Count: lost.within(0, noEnd)}
		event.AtMost = reader.atMost || part.hasLeaseIn(lost) || loss.MayHaveGap(event.From, event.To)
		sub.losses.Add(&event, s.clock.Aged)
		out.losses = append(out.losses, event)
	}
	return out
}

// unhandled returns the offsets of [from, to) that are neither acknowledged nor safe in a dead letter.
func (p *partition) unhandled(from, to model.Offset) intervals {
	if from >= to {
		return nil
	}
	handled := slices.Clone(p.acked)
	if mv := p.letters.move; mv != nil && !mv.void {
		handled.add(interval{mv.offset, mv.offset + 1})
	}
	for l := range p.leases.Leases() {
		if l.State == lease.Held { // its ack only waits for an earlier message of its key
			handled.add(interval{l.From, l.To})
		}
	}
	return handled.holes(from, to)
}

// hasLeaseIn reports whether a member of a shared subscription holds one of some messages, and may yet handle it.
func (p *partition) hasLeaseIn(messages intervals) bool {
	for l := range p.leases.Leases() {
		if messages.within(l.From, l.To) > 0 {
			return true
		}
	}
	return false
}

// add includes a subscription, unless it knows of the start.
func (v *lossCommand) add(h group.Host, s scope) {
	part := &s.st.partitions[v.start.partition]
	if part.logStart >= v.start.offset {
		return
	}
	reader := lossReader{id: s.st.id}
	if part.cursor < v.start.offset {
		def, isKnown := h.Catalog().SubscriptionByID(s.st.id)
		// The leases of ordered mode are not replicated, so Apply does not see them.
		first := place{v.start.partition, max(part.cursor, part.logStart)}
		isLeased := s.m.delivery(s.st).leaseOf(first).Holder != 0
		reader.atMost = isLeased || !isKnown || s.m.lead.overcounts.Includes(h.Catalog(), def)
	}
	v.readers = append(v.readers, reader)
}

// recordLoss must precede an entry that passes deleted messages, which may overtake the partition's announcement.
// If it returns false, that entry must not be proposed.
func (s scope) recordLoss(h group.Host, start place) bool {
	c := &lossCommand{start: start}
	c.add(h, s)
	return len(c.readers) == 0 || s.m.propose(h, c)
}

// serveLogStart records a partition's announcement for the subscriptions and the consumer groups.
func (m *Machine) serveLogStart(h group.Host, w *wait, req *call.AnnounceLogStart) {
	catalog := h.Catalog()
	// During a restore, the cursors are not yet those of the backup.
	if catalog.Version() < max(req.MapVersion, m.state.dropped) || tier.SettingsOf(catalog).Restoring {
		m.finish(h, w, nil, notReadyForLosses())
		return
	}
	c := &lossCommand{start: place{req.Partition, req.Start}}
	isComplete := m.addReaders(h, c, req.Topic)
	forGroups, accepted := m.groups.RecordLogStart(m.forGroups(h), req)
	var err *model.Error
	if !isComplete || !accepted {
		err = notReadyForLosses()
	}
	if len(c.readers) == 0 && !forGroups {
		m.confirm(h, w, &call.Done{}, err)
		return
	}
	// This entry follows the groups', so its apply proves that of both.
	w.said = &said{&call.Done{}, err}
	m.hold(w)
	m.proposeFor(h, c, w)
}

// addReaders adds a topic's subscriptions to a command. It returns false if one has no state for the partition yet,
// as is the case until its first use, and begins to create that.
func (m *Machine) addReaders(h group.Host, c *lossCommand, id model.TopicID) (isComplete bool) {
	topic, exists := h.Catalog().TopicByID(id)
	if !exists {
		return true
	}
	isComplete = true
	for _, def := range h.Catalog().SubscriptionsOf(topic) {
		if def.Coordinator != m.config.Group {
			continue
		}
		if st := m.state.subscriptions[def.ID]; st != nil && st.inRange(c.start.partition) == nil {
			c.add(h, m.scope(st))
			continue
		}
		isComplete = false
		m.lead.subscription(def.ID)
		m.advance(h, def.ID)
	}
	return isComplete
}

func notReadyForLosses() *model.Error {
	return model.Errorf(model.Unavailable, "the coordinator cannot record deleted messages right now; try again")
}

func (m *Machine) lossApplied(h group.Host, p *proposal) {
	for _, w := range p.waits {
		if w.said.err != nil {
			m.finish(h, w, nil, w.said.err)
		} else {
			m.finish(h, w, w.said.resp, nil)
		}
	}
}

// describeLosses adds the counts of unhandled messages to a description.
func (s scope) describeLosses(h group.Host, d *call.Description) {
	d.Unhandled = call.Unhandled{Known: true, Losses: s.st.losses.Describe(s.m.age(h)),
		DiscardedBySkip: s.st.discardedBySkip}
	for i := range d.Cursors {
		if part := &s.st.partitions[i]; part.logStart > part.cursor {
			d.Cursors[i].Deleted = call.Deleted{End: part.logStart, Acked: part.acked.within(part.cursor, part.logStart)}
		}
	}
}

// hasLosses reports whether a snapshot of the subscription needs codeLosses.
func (s *subscription) hasLosses() bool {
	return s.discardedBySkip > 0 || slices.ContainsFunc(s.partitions, func(p partition) bool { return p.logStart > 0 })
}

// codeLosses codes fields of snapshot format 14.
func (s *subscription) codeLosses(c *wire.Codec) {
	s.losses.Code(c)
	wire.Uint(c, &s.discardedBySkip)
	for p := range s.partitions {
		wire.Uint(c, &s.partitions[p].logStart)
	}
}

// Unacked returns a subscription's unacknowledged offsets of a partition below an offset, on any replica.
func (m *Machine) Unacked(id model.SubscriptionID, p model.Partition, below model.Offset) (ranges []call.Range) {
	sub := m.state.subscriptions[id]
	if sub == nil || int(p) >= len(sub.partitions) {
		return nil
	}
	for _, x := range sub.partitions[p].acked.holes(sub.partitions[p].cursor, below) {
		ranges = append(ranges, call.Range{Partition: p, From: x.from, To: x.to})
	}
	return ranges
}
