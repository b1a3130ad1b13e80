// Package watermark keeps the bounds of the partitions that a node leads, and wakes the polls that wait for them to
// change. A poll can then check hundreds of partitions without a call, a timer or an allocation for each.
//
// The shard calls Set whenever a partition's replica has run, and Wake until the step has nothing left to do.
//
// No quorum has confirmed the bounds. Every offset below End is committed, but a leader that is cut off keeps its
// old bounds until it steps down. They can therefore show that an offset exists, but never that it is out of range.
package watermark

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

// Bounds are the offsets [Start, End) of a partition. They are zero unless this node leads it.
type Bounds struct {
	Start, End model.Offset
	Led        bool
}

// Table has the partitions of one node. Its zero value is empty.
type Table struct {
	topics map[model.TopicID]*Topic
	woken  []*Waiter
}

// Topic has the partitions of one topic. It is valid until the next Set. A nil Topic has none that are led.
type Topic struct {
	partitions []partition
	led        int
}

type partition struct {
	Bounds
	watches []watch // those of stopped waiters remain until the list is full
}

type watch struct {
	waiter *Waiter
	index  int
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

// Topic returns a topic's partitions.
func (t *Table) Topic(id model.TopicID) *Topic { return t.topics[id] }

// Bounds returns the bounds of a partition.
func (t *Topic) Bounds(p model.Partition) Bounds {
	if t == nil || int(p) >= len(t.partitions) {
		return Bounds{}
	}
	return t.partitions[p].Bounds
}

// Watch reports index to w once, when the bounds of a partition change. This node must lead the partition.
func (t *Topic) Watch(p model.Partition, w *Waiter, index int) {
	watches := t.partitions[p].watches
	if len(watches) == cap(watches) {
		watches = slices.DeleteFunc(watches, watch.isStopped)
		// With half of the list free, the cost of the next deletion is constant per watch.
		watches = slices.Grow(watches, max(len(watches), 2))
	}
	t.partitions[p].watches = append(watches, watch{w, index})
}

// Set records a partition's bounds and returns the previous ones. A change ends its watches.
func (t *Table) Set(id model.TopicID, p model.Partition, bounds Bounds) (previous Bounds) {
	topic := t.topics[id]
	previous = topic.Bounds(p)
	if previous == bounds {
		return previous
	}
	if topic == nil {
		topic = t.add(id)
	}
	if missing := int(p) + 1 - len(topic.partitions); missing > 0 {
		topic.partitions = append(topic.partitions, make([]partition, missing)...)
	}
	entry := &topic.partitions[p]
	topic.led += audit.Count(bounds.Led) - audit.Count(entry.Led)
	entry.Bounds = bounds
	t.endWatches(entry)
	if topic.led == 0 {
		delete(t.topics, id)
	}
	return previous
}

func (t *Table) add(id model.TopicID) *Topic {
	if t.topics == nil {
		t.topics = map[model.TopicID]*Topic{}
	}
	t.topics[id] = &Topic{}
	return t.topics[id]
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

// Wake calls the waiters whose watches have ended, and reports whether there were any. It is separate from Set so that
// one response covers all partitions that a step has changed. The waiters must not call Set.
func (t *Table) Wake() bool {
	if len(t.woken) == 0 {
		return false
	}
	for _, w := range t.woken {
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

// Audit checks the table between steps. led is the number of partitions that the node leads.
func (t *Table) Audit(a *audit.Report, led int) {
	recorded := 0
	for _, topic := range t.topics { // order: see audit.Report
		count := audit.Sum(topic.partitions, func(p partition) int { return audit.Count(p.Led) })
		a.Require("a topic's watermarks count its led partitions", count == topic.led && count > 0)
		recorded += count
	}
	a.Equal("partitions with watermarks", recorded, led)
	a.Equal("polls that were not woken", len(t.woken), 0)
}
