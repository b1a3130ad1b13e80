package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// addLossReader includes a subscription, unless it knows of the start.
func addLossReader(v *state.LossCommand, h group.Host, s scope) {
	part := s.st.Partition(v.Start.Partition)
	if part.LogStart() >= v.Start.Offset {
		return
	}
	reader := state.LossReader{ID: s.st.ID()}
	if part.Cursor() < v.Start.Offset {
		s.passUnmatched(h, v.Start)
		def, isKnown := h.Catalog().SubscriptionByID(s.st.ID())
		// The leases of ordered mode are not replicated, so Apply does not see them.
		first := state.Place{Partition: v.Start.Partition, Offset: max(part.Cursor(), part.LogStart())}
		isLeased := s.m.delivery(s.st).leaseOf(first).Holder != 0
		reader.AtMost = isLeased || !isKnown || s.m.lead.overcounts.Includes(h.Catalog(), def)
	}
	v.Readers = append(v.Readers, reader)
}

// recordLoss must precede an entry that passes deleted messages, which may overtake the partition's announcement.
// If it returns false, that entry must not be proposed.
func (s scope) recordLoss(h group.Host, start state.Place) bool {
	c := &state.LossCommand{Start: start}
	addLossReader(c, h, s)
	return len(c.Readers) == 0 || s.m.propose(h, c)
}

// serveLogStart records a partition's announcement for the subscriptions and the consumer groups.
func (m *Machine) serveLogStart(h group.Host, w *wait, req *call.AnnounceLogStart) {
	catalog := h.Catalog()
	// During a restore, the cursors are not yet those of the backup.
	if catalog.Version() < max(req.MapVersion, m.state.Dropped()) || tier.SettingsOf(catalog).Restoring {
		m.finish(h, w, nil, notReadyForLosses())
		return
	}
	c := &state.LossCommand{Start: state.Place{Partition: req.Partition, Offset: req.Start}}
	isComplete := m.addReaders(h, c, req.Topic)
	forGroups, accepted := m.groups.RecordLogStart(m.forGroups(h), req)
	var err *model.Error
	if !isComplete || !accepted {
		err = notReadyForLosses()
	}
	if len(c.Readers) == 0 && !forGroups {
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
func (m *Machine) addReaders(h group.Host, c *state.LossCommand, id model.TopicID) (isComplete bool) {
	topic, exists := h.Catalog().TopicByID(id)
	if !exists {
		return true
	}
	isComplete = true
	for _, def := range h.Catalog().SubscriptionsOf(topic) {
		if def.Coordinator != m.config.Group {
			continue
		}
		if st := m.state.Subscription(def.ID); st != nil && st.InRange(c.Start.Partition) == nil {
			addLossReader(c, h, m.scope(st))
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
	d.Unhandled = call.Unhandled{Known: true, Losses: s.st.Losses().Describe(s.m.age(h)),
		DiscardedBySkip: s.st.DiscardedBySkip()}
	for i := range d.Cursors {
		if part := &s.st.Partitions()[i]; part.LogStart() > part.Cursor() {
			d.Cursors[i].Deleted = call.Deleted{End: part.LogStart(), Acked: part.Acked().Within(part.Cursor(), part.LogStart())}
		}
	}
}

// Unacked returns a subscription's unacknowledged offsets of a partition below an offset, on any replica.
func (m *Machine) Unacked(id model.SubscriptionID, p model.Partition, below model.Offset) (ranges []call.Range) {
	sub := m.state.Subscription(id)
	if sub == nil || int(p) >= len(sub.Partitions()) {
		return nil
	}
	for _, x := range sub.Partition(p).Acked().Holes(sub.Partition(p).Cursor(), below) {
		ranges = append(ranges, call.Range{Partition: p, From: x.From, To: x.To})
	}
	return ranges
}
