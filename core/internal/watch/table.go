package watch

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// Bounds are the offsets [Start, End) of a replica.
type Bounds struct {
	Start, End model.Offset
	Led        bool // the replica is the leader
}

// State says how far a View can be trusted.
type State uint8

const (
	// Unknown means that no leader has been asked yet. Only a read can tell whether there are messages.
	Unknown State = iota
	// Watched means that the log probably reaches End, and that the watcher will learn of more as soon as a read would.
	Watched
	// Remote means that the bounds are the latest that the leader has reported.
	Remote
	// Local means that this node is the leader.
	Local
)

// View is what this node knows of a partition. Start is set only in the states Remote and Local.
type View struct {
	Start, End model.Offset
	State      State
}

// Table has the partitions that a node replicates or watches. Its zero value is empty.
type Table struct {
	partitions map[model.GroupID]*partition
	woken      []*Waiter
	remotes    []*partition // those with a remote
}

type partition struct {
	group      model.GroupID
	replica    Bounds
	hasReplica bool
	remote     *remote // nil unless a request has lately asked for it while another node led
	watches    []watch // those of stopped waiters remain until the list is full
}

type watch struct {
	waiter *Waiter
	index  int
	offset model.Offset // at or beyond the end of the log
}

// Waiter waits for any number of partitions.
type Waiter struct {
	wake    func(changed []int) // nil once stopped
	changed []int
}

// NewWaiter returns a waiter whose wake gets the indexes of the watches that have ended since its last call.
func NewWaiter(wake func(changed []int)) *Waiter { return &Waiter{wake: wake} }

// Stop ends all watches, in constant time.
func (w *Waiter) Stop() { *w = Waiter{} }

func (w watch) isStopped() bool { return w.waiter.wake == nil }

func (p *partition) view() View {
	switch {
	case p.replica.Led:
		return View{Start: p.replica.Start, End: p.replica.End, State: Local}
	case p.remote == nil:
		return View{End: p.replica.End}
	}
	// A follower is ahead of the reports while the leader that makes them hangs.
	view := p.remote.view
	view.End = max(view.End, p.replica.End)
	return view
}

// watch adds a watch, which ends at the next change of the view.
func (p *partition) watch(w watch) {
	if len(p.watches) == cap(p.watches) {
		p.watches = slices.DeleteFunc(p.watches, watch.isStopped)
		// With half of the list free, the cost of the next deletion is constant per watch.
		p.watches = slices.Grow(p.watches, max(len(p.watches), 2))
	}
	p.watches = append(p.watches, w)
}

func (p *partition) hasWaiters() bool {
	return slices.ContainsFunc(p.watches, func(w watch) bool { return !w.isStopped() })
}

func (t *Table) add(group model.GroupID) *partition {
	if t.partitions == nil {
		t.partitions = map[model.GroupID]*partition{}
	}
	p := t.partitions[group]
	if p == nil {
		p = &partition{group: group}
		t.partitions[group] = p
	}
	return p
}

// Watched returns the number of partitions that are watched at other nodes.
func (t *Table) Watched() int { return len(t.remotes) }

// Replica returns the bounds of a partition's replica on this node, or zeros.
func (t *Table) Replica(group model.GroupID) Bounds {
	if p := t.partitions[group]; p != nil {
		return p.replica
	}
	return Bounds{}
}

// SetReplica records the bounds of a partition's replica on this node, and returns the previous ones.
func (t *Table) SetReplica(group model.GroupID, bounds Bounds) (previous Bounds) {
	p := t.add(group)
	before := p.view()
	previous = p.replica
	p.replica = bounds
	p.hasReplica = true
	t.notify(p, before)
	return previous
}

// RemoveReplica records that this node no longer has a replica of a partition.
func (t *Table) RemoveReplica(group model.GroupID) {
	p := t.add(group)
	before := p.view()
	p.replica = Bounds{}
	p.hasReplica = false
	t.notify(p, before)
	t.removeIfUnused(p)
}

func (t *Table) removeIfUnused(p *partition) {
	if !p.hasReplica && p.remote == nil {
		delete(t.partitions, p.group)
	}
}

// notify ends a partition's watches if its view has changed.
func (t *Table) notify(p *partition, before View) {
	if p.view() != before {
		t.endWatches(p)
	}
}

func (t *Table) endWatches(p *partition) {
	for _, w := range p.watches {
		if w.isStopped() {
			continue
		}
		if len(w.waiter.changed) == 0 {
			t.woken = append(t.woken, w.waiter)
		}
		w.waiter.changed = append(w.waiter.changed, w.index)
	}
	clear(p.watches)
	p.watches = p.watches[:0]
}

// Wake calls the waiters whose watches have ended, and reports whether there were any. It is separate from the changes
// so that one response covers all partitions that a step has changed.
func (t *Table) Wake() bool {
	if len(t.woken) == 0 {
		return false
	}
	for i := 0; i < len(t.woken); i++ { // a waiter can end the watches of others
		w := t.woken[i]
		changed := w.changed
		w.changed = nil
		if w.wake != nil {
			w.wake(changed)
		}
	}
	clear(t.woken)
	t.woken = t.woken[:0]
	return true
}
