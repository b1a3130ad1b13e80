package gateway

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	defaultAppendWindowBytes = 16 << 20
	largeAppendBytes         = 64 << 10
)

// appendWindow limits the large appends in flight, and starts them in order of arrival. Every replica holds
// them in memory, and every other publish waits behind them in the send queues and the journal.
//
// The batches of an idempotent producer leave the queue in sequence, small ones included. A batch starts at
// once if a later one already takes room, because the partition makes that one wait for it.
type appendWindow struct {
	started []*ask // in flight, or waiting for a leader
	queued  []*ask
}

// appendSize returns the size of an append, and 0 for any other request.
func (a *ask) appendSize() int {
	if r, ok := a.req.(*call.Append); ok {
		return len(r.Batch)
	}
	return 0
}

// precedes reports whether two appends are from one idempotent producer to one partition, and a is the earlier.
func (a *ask) precedes(b *ask) bool {
	if a.group != b.group {
		return false
	}
	first, second := batch.View(a.req.(*call.Append).Batch), batch.View(b.req.(*call.Append).Batch)
	sameProducer := first.Producer() != 0 && first.Producer() == second.Producer() && first.Epoch() == second.Epoch()
	return sameProducer && first.Sequence() < second.Sequence()
}

// enqueue adds an append to the queue, unless it needs no room.
func (w *appendWindow) enqueue(a *ask) bool {
	position := len(w.queued)
	if i := slices.Index(w.started, a); i >= 0 {
		w.started = slices.Delete(w.started, i, i+1)
		position = 0 // another try keeps its place
	}
	followsQueued := false
	for i, other := range w.queued {
		if other.precedes(a) {
			followsQueued = true
			position = max(position, i+1)
		} else if a.precedes(other) {
			position = min(position, i)
			break
		}
	}
	if a.appendSize() <= largeAppendBytes && !followsQueued {
		return false
	}
	w.queued = slices.Insert(w.queued, position, a)
	return true
}

// waitForWindow reports whether an ask must wait for others. If so, it schedules the next attempt.
func (g *Gateway) waitForWindow(a *ask) bool {
	w := &g.window
	if a.appendSize() == 0 {
		return false
	}
	if !a.queued && !w.enqueue(a) {
		return false
	}
	awaited := slices.ContainsFunc(w.started, func(other *ask) bool { return other.inFlight && a.precedes(other) })
	if awaited || slices.Contains(g.admissible(), a) {
		a.queued = false
		w.queued = remove(w.queued, a)
		w.started = append(w.started, a)
		return false
	}
	a.queued = true
	a.last = model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, noLeaderPause,
		"too many large batches are waiting at this node; retry later")
	g.retry(a, 0)
	return true
}

// admissible returns the queued appends that can start now, in order. Appends that are waiting for a leader
// or for an unresponsive node take no room. One batch always fits an empty window.
func (g *Gateway) admissible() []*ask {
	limit := cmp.Or(g.cfg.AppendWindowBytes, defaultAppendWindowBytes)
	total, used := 0, map[model.GroupID]int{}
	for _, a := range g.window.started {
		if a.inFlight && g.responds(a.node) {
			total += a.appendSize()
			used[a.group] += a.appendSize()
		}
	}
	var asks []*ask
	for _, a := range g.window.queued {
		size := a.appendSize()
		used[a.group] += size
		if used[a.group] > max(limit/2, size) {
			continue // one slow partition must leave room for the others
		}
		total += size
		if total > max(limit, size) {
			break
		}
		asks = append(asks, a)
	}
	return asks
}

// leaveWindow takes an ask out of the window, and wakes those that can take its place.
func (g *Gateway) leaveWindow(a *ask) {
	w := &g.window
	switch {
	case a.queued:
		a.queued = false
		w.queued = remove(w.queued, a)
	case a.appendSize() > 0 && slices.Contains(w.started, a):
		w.started = remove(w.started, a)
	default:
		return
	}
	for _, other := range g.admissible() {
		if other.due > g.h.Now() {
			other.due = g.h.Now()
			g.schedule(other)
		}
	}
}

func remove(asks []*ask, a *ask) []*ask {
	i := slices.Index(asks, a)
	return slices.Delete(asks, i, i+1)
}
