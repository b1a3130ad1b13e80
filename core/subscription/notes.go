package subscription

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// Notes are what a replica knows of the replicated state beyond the state itself: mostly the leader's timers. They may
// differ between replicas, so a command's apply cannot reach them. It reports its changes, and the Machine then
// updates the notes. Every replica does that, because a new leader needs the times of earlier failures. A snapshot
// has no notes.

// notes are by subscription.
type notes map[model.SubscriptionID]*subscriptionNotes

type subscriptionNotes struct {
	resumedAt  model.Wall       // when a pause or an open breaker last ended, by the age clock
	partitions []partitionNotes // empty until one is needed
}

// partitionNotes begin anew with a seek.
type partitionNotes struct {
	timers   lease.Timers  // shared mode
	failures []failureNote // ascending; messages that were acked stay until they are pruned

	// In ordered mode, messages below suspectTo were in flight when a delivery ended without a nack, and those below
	// isolateTo are delivered one at a time.
	suspectTo, isolateTo model.Offset
}

// failureNote belongs to a failure. A new leader keeps only firstAt and lastAt.
type failureNote struct {
	offset   model.Offset
	firstAt  model.Wall     // of the first failure or deferral that this replica has applied, by the age clock
	lastAt   model.Wall     // of the last failure, by the age clock; 0: it came with a snapshot
	until    model.Mono     // failure.notBefore on the leader's clock
	report   *failureReport // of the last failure; see notedFailures
	evidence evidence
}

type failureReport struct {
	member model.MemberID
	text   string
	// failsAlone is as in call.PartitionProgress.
	failsAlone bool
	heldFor    time.Duration // from the delivery to the failure; 0: unknown
}

// update follows every entry.
func (n notes) update(s *state.State, c *state.Changes) {
	if c.ID == 0 {
		return
	}
	if c.IsDropped {
		delete(n, c.ID)
		return
	}
	st, sub := s.Subscription(c.ID), n.of(c.ID)
	if c.ResumedAt != 0 {
		sub.resumedAt = c.ResumedAt
	}
	for _, to := range c.Seeked {
		if int(to.Partition) < len(sub.partitions) {
			sub.partitions[to.Partition] = partitionNotes{}
		}
	}
	for _, f := range c.Failures {
		note := sub.partition(st, f.Partition).notes.edit(f.Offset)
		if f.EndsDelay {
			note.until = 0
		}
		if f.HasNewCause {
			note.firstAt = cmp.Or(note.firstAt, f.At)
			note.lastAt = f.At
			note.report = nil
		}
	}
}

func (n notes) of(id model.SubscriptionID) *subscriptionNotes {
	if n[id] == nil {
		n[id] = &subscriptionNotes{}
	}
	return n[id]
}

// notedPartition is a partition with its notes. It is valid until the next entry is applied.
type notedPartition struct {
	*state.Partition
	notes *partitionNotes
}

func (n *subscriptionNotes) partition(st *state.Subscription, p model.Partition) notedPartition {
	if missing := len(st.Partitions()) - len(n.partitions); missing > 0 {
		n.partitions = append(n.partitions, make([]partitionNotes, missing)...)
	}
	part := notedPartition{st.Partition(p), &n.partitions[p]}
	if isMostlyAcked := len(part.notes.failures) > 2*len(part.Failed()); isMostlyAcked {
		part.pruneFailures()
	}
	return part
}

func (p notedPartition) pruneFailures() {
	p.notes.failures = slices.DeleteFunc(p.notes.failures, func(note failureNote) bool { return p.IsAcked(note.offset) })
}

func (p notedPartition) timedLeases() iter.Seq[lease.Timed] { return p.notes.timers.Leases(p.Leases()) }

func (m *Machine) noted(st *state.Subscription, p model.Partition) notedPartition {
	return m.notes.of(st.ID()).partition(st, p)
}

func (s scope) noted(p model.Partition) notedPartition { return s.notes.partition(s.st, p) }

func (n *partitionNotes) search(o model.Offset) (index int, found bool) {
	return slices.BinarySearchFunc(n.failures, o, func(note failureNote, o model.Offset) int {
		return cmp.Compare(note.offset, o)
	})
}

// find returns the note of a failed message, or the zero value.
func (n *partitionNotes) find(o model.Offset) failureNote {
	if i, found := n.search(o); found {
		return n.failures[i]
	}
	return failureNote{}
}

// edit returns the note of a failed message, which it adds if necessary.
func (n *partitionNotes) edit(o model.Offset) *failureNote {
	i, found := n.search(o)
	if !found {
		n.failures = slices.Insert(n.failures, i, failureNote{offset: o})
	}
	return &n.failures[i]
}
