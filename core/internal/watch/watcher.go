package watch

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

const (
	// pollWait is how long a leader holds a call. It bounds the time to notice that the leader hangs.
	pollWait = time.Second
	// searchPause separates the attempts to find a partition's leader.
	searchPause = 50 * time.Millisecond
	// A partition is no longer watched after one to two sweepIntervals without a request.
	sweepInterval = 2 * time.Second
)

// Host is the gateway as its watcher sees it.
type Host interface {
	Now() model.Mono
	Self() model.NodeID
	Rand() uint64
	Catalog() call.Catalog
	// Leader returns a group's leader if it is known and connected.
	Leader(g model.GroupID) (model.NodeID, bool)
	// Usable reports whether a node is connected and has not timed out recently.
	Usable(n model.NodeID) bool
	// Call sends a request to a group's leader, or makes one attempt at a node if it is given. done runs later, once.
	Call(n model.NodeID, g model.GroupID, req call.Request, done func(call.Response, *model.Error))
}

// Watcher follows the bounds of the partitions that this node's requests ask for.
type Watcher struct {
	h     Host
	table *Table
	probe probe.Func

	sessions []*session
	synced   []func() // see endSyncs
	// A search looks for the leaders of the fresh partitions at once, and for those of the paused ones at pauseEnd.
	fresh, paused     []*partition
	pauseEnd, sweepAt model.Mono
}

// remote is the watcher's state for a partition that another node leads.
type remote struct {
	view     View
	session  *session // nil: none
	isQueued bool     // in Watcher.fresh or Watcher.paused
	wasUsed  bool     // since the last sweep

	turn         int          // of the replica that was tried last
	refused      model.NodeID // at the last attempt; empty if that succeeded
	followedHint bool         // at the last attempt
}

// New returns a watcher.
func New(h Host, table *Table, probes probe.Func) *Watcher {
	return &Watcher{h: h, table: table, probe: probes, pauseEnd: model.Never, sweepAt: model.Never}
}

// Look returns what is known of a partition, and keeps that up to date for a few seconds.
func (w *Watcher) Look(group model.GroupID) View {
	if p := w.follow(group); p != nil {
		return p.view()
	}
	return View{}
}

// ReplicaEnd returns the end of a partition's replica on this node, or 0.
func (w *Watcher) ReplicaEnd(group model.GroupID) model.Offset { return w.table.Replica(group).End }

// Position is an offset in a partition.
type Position struct {
	Group  model.GroupID
	Offset model.Offset
}

// Watch reports index to a waiter once, when a partition's view changes or becomes doubtful. It returns false instead
// if the partition already has messages at the position. A deleted partition never has any.
func (w *Watcher) Watch(at Position, waiter *Waiter, index int) (isWaiting bool) {
	p := w.follow(at.Group)
	if p == nil {
		return true
	}
	if p.view().End > at.Offset {
		return false
	}
	p.watch(watch{waiter, index, at.Offset})
	return true
}

// Wait calls done once with the indexes of the positions that have messages, in ascending order, unless the
// waiter is stopped first. If some have messages already, it returns those and no waiter.
func (w *Watcher) Wait(positions []Position, done func(ready []int)) (waiter *Waiter, ready []int) {
	waiter = &Waiter{}
	waiter.wake = func(changed []int) {
		changed = slices.DeleteFunc(changed, func(i int) bool { return w.Watch(positions[i], waiter, i) })
		if len(changed) > 0 {
			waiter.Stop()
			slices.Sort(changed)
			done(changed)
		}
	}
	for i, at := range positions {
		if !w.Watch(at, waiter, i) {
			ready = append(ready, i)
		}
	}
	if len(ready) > 0 {
		waiter.Stop()
		return nil, ready
	}
	return waiter, nil
}

// follow returns a partition that is led here or has a remote, or nil if the catalog lacks it.
func (w *Watcher) follow(group model.GroupID) *partition {
	p := w.table.partitions[group]
	if p != nil && p.replica.Led {
		return p
	}
	isNew := p == nil || p.remote == nil
	if isNew || p.remote.isUnattended() {
		// A search for a deleted partition would wake its waiters, which would start the next one at once.
		if _, exists := w.h.Catalog().Group(group); !exists {
			return nil
		}
	}
	if isNew {
		p = w.table.add(group)
		p.remote = &remote{}
		w.table.remotes = append(w.table.remotes, p)
		w.sweepAt = min(w.sweepAt, w.h.Now().Add(sweepInterval))
	}
	p.remote.wasUsed = true
	if p.remote.isUnattended() {
		p.remote.isQueued = true
		w.fresh = append(w.fresh, p)
	}
	return p
}

func (r *remote) isUnattended() bool { return r.session == nil && !r.isQueued }

// setView records what a leader has said of a partition.
func (w *Watcher) setView(p *partition, view View) {
	before := p.view()
	p.remote.view = view
	w.table.notify(p, before)
}

// pause plans another attempt for a partition whose leader was not found.
func (w *Watcher) pause(p *partition) {
	p.remote.isQueued = true
	w.paused = append(w.paused, p)
	w.pauseEnd = min(w.pauseEnd, w.h.Now().Add(searchPause))
	w.setView(p, View{End: p.remote.view.End, State: Watched})
}

// Next is when Tick has something to do.
func (w *Watcher) Next() model.Mono {
	if len(w.fresh) > 0 {
		return w.h.Now()
	}
	return min(w.pauseEnd, w.sweepAt)
}

// Tick carries out what is due.
func (w *Watcher) Tick() {
	now := w.h.Now()
	if now < w.Next() {
		return
	}
	due := w.fresh
	w.fresh = nil
	if now >= w.pauseEnd {
		due = append(due, w.paused...)
		w.paused = nil
		w.pauseEnd = model.Never
	}
	for _, p := range due {
		p.remote.isQueued = false
		w.search(p)
	}
	if now >= w.sweepAt {
		w.sweep()
	}
	w.flush()
}

// search adds a partition to the session of the node that most likely leads it.
func (w *Watcher) search(p *partition) {
	r := p.remote
	group, exists := w.h.Catalog().Group(p.group)
	isWanted := r.wasUsed || p.hasWaiters()
	if !exists || p.replica.Led || !isWanted {
		// The waiters, if any, look again, and so start whatever the partition needs now.
		w.release(p)
		return
	}
	if node := w.likelyLeader(group, r); node != "" {
		w.join(p, node)
	} else {
		w.pause(p)
	}
}

// release leaves a partition unattended until the next request.
func (w *Watcher) release(p *partition) {
	p.remote.view = View{End: p.remote.view.End}
	w.table.endWatches(p)
}

// likelyLeader returns the known leader, or else each usable replica in turn, or "".
func (w *Watcher) likelyLeader(group *model.Group, r *remote) model.NodeID {
	if leader, known := w.h.Leader(group.ID); known && leader != r.refused && w.canAsk(leader) {
		return leader
	}
	for range group.Replicas {
		r.turn++
		if node := group.Replicas[r.turn%len(group.Replicas)].Node; w.canAsk(node) {
			return node
		}
	}
	return ""
}

func (w *Watcher) canAsk(node model.NodeID) bool { return node != w.h.Self() && w.h.Usable(node) }

// sweep forgets the partitions that no request has asked for lately.
func (w *Watcher) sweep() {
	w.table.remotes = slices.DeleteFunc(w.table.remotes, func(p *partition) bool {
		r := p.remote
		isWanted := !p.replica.Led && (r.wasUsed || p.hasWaiters())
		r.wasUsed = false
		if isWanted || r.isQueued {
			return false
		}
		if r.session != nil {
			r.session.remove(p)
		}
		p.remote = nil
		w.table.removeIfUnused(p)
		return true
	})
	w.sweepAt = model.Never
	if len(w.table.remotes) > 0 {
		w.sweepAt = w.h.Now().Add(sweepInterval)
	}
}
