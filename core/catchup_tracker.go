package core

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file decides when a node that has started is ready: when stopping another node costs no quorum that this
// node could have kept.
//
// A follower cannot tell by itself. Raft's heartbeats name no entry that it lacks, and the entries may wait behind
// other data for a long time. The node therefore makes passes over its groups, and asks each leader:
//
//  1. The metadata leader names a version of the catalog, which the node waits for. It then knows its groups.
//  2. The leader of every other group says whether the node's replica is in sync. One such response settles the group.
//  3. A pass that leaves no group open makes the node ready. It then stays ready, so that load or a move cannot make
//     all nodes unready.
//
// Groups without a quorum do not count, because nothing could bring them up to date. A replica that is known to be
// behind still does, because the quorum may return: it keeps the node unready unless its group is lost for good.

const (
	passInterval = 250 * time.Millisecond
	maxAsks      = 128 // in flight
	// connectTime is how long a node that has started may take to hear from all running peers.
	connectTime = 5 * time.Second
)

// catchUpNode is the node.
type catchUpNode interface {
	Now() model.Mono
	Self() model.NodeID
	// Catalog is nil until the node has joined a cluster.
	Catalog() call.Catalog
	// Leads reports whether the node leads a group.
	Leads(model.GroupID) bool
	// IsUp reports whether a replica's node is known to run, with the data directory that holds the replica.
	IsUp(model.Replica) bool
	// Follows reports whether the node's replica has a leader, and has applied all that it knows to be committed.
	Follows(model.GroupID) bool
	// IsDamaged reports whether the node's replica has messages that it cannot read.
	IsDamaged(model.GroupID) bool
	// Call asks a group's leader. It calls then once, in a later step or at the end of this one.
	Call(g model.GroupID, req call.Request, then func(call.Response, *model.Error))
}

// replicaState is what a group's leader has last said of the node's replica.
type replicaState uint8

const (
	unknown replicaState = iota
	behind
	inSync
)

// catchUpTracker follows one start of a node.
type catchUpTracker struct {
	host    catchUpNode
	due     model.Mono // of the next pass
	firstAt model.Mono // of the first pass with a catalog
	isReady bool

	catalogVersion uint64 // 0: the metadata leader has not responded
	replicas       map[model.GroupID]replicaState
	unasked        []model.GroupID // in this pass
	asking         int
}

// newCatchUpTracker returns a tracker whose first pass is due.
func newCatchUpTracker(host catchUpNode) *catchUpTracker {
	return &catchUpTracker{host: host, firstAt: model.Never, replicas: map[model.GroupID]replicaState{}}
}

// IsReady reports whether the node has caught up since it started.
func (t *catchUpTracker) IsReady() bool { return t.isReady }

// Next returns when the tracker needs a Tick.
func (t *catchUpTracker) Next() model.Mono { return t.due }

// Tick starts a pass if one is due.
func (t *catchUpTracker) Tick() {
	now := t.host.Now()
	if now < t.due {
		return
	}
	t.due = now.Add(passInterval)
	catalog := t.host.Catalog()
	if catalog == nil {
		return
	}
	t.firstAt = min(t.firstAt, now)
	switch {
	case !t.host.Follows(model.MetaGroup):
	case t.catalogVersion == 0:
		t.askMetadata()
	case catalog.Version() >= t.catalogVersion:
		t.startPass(catalog)
	}
}

func (t *catchUpTracker) askMetadata() {
	t.due = model.Never
	t.host.Call(model.MetaGroup, &call.Barrier{}, func(resp call.Response, _ *model.Error) {
		t.due = t.host.Now().Add(passInterval)
		if done, ok := resp.(*call.Done); ok {
			t.catalogVersion = max(done.MapVersion, 1)
		}
	})
}

func (t *catchUpTracker) startPass(catalog call.Catalog) {
	isHere := func(r model.Replica) bool { return r.Node == t.host.Self() }
	isWiped := func(r model.Replica) bool { return isHere(r) && !t.host.IsUp(r) }
	lacksQuorum, awaitsData := false, false
	for _, g := range catalog.Groups() {
		if g.ID == model.MetaGroup || !slices.ContainsFunc(g.Replicas, isHere) {
			continue
		}
		// The leader may still count a replica that this node has dropped.
		isRebuilding := isHere(g.Change.Add) || slices.ContainsFunc(g.Replicas, isWiped)
		switch state := t.replicas[g.ID]; {
		case isRebuilding:
			awaitsData = awaitsData || !g.Stranded(catalog.Nodes())
		case state == inSync:
		case t.host.Leads(g.ID):
			t.replicas[g.ID] = inSync
		case g.GoesOnWithout(0, t.host.IsUp):
			t.unasked = append(t.unasked, g.ID)
		case state == behind:
			awaitsData = awaitsData || !g.Stranded(catalog.Nodes())
		default:
			lacksQuorum = true
		}
	}
	if len(t.unasked) > 0 {
		t.due = model.Never
		t.askMore()
		return
	}
	quorumMayAppear := lacksQuorum && t.host.Now().Sub(t.firstAt) < connectTime
	if !quorumMayAppear && !awaitsData {
		*t = catchUpTracker{host: t.host, due: model.Never, isReady: true}
	}
}

func (t *catchUpTracker) askMore() {
	for len(t.unasked) > 0 && t.asking < maxAsks {
		id := t.unasked[0]
		t.unasked = t.unasked[1:]
		t.asking++
		question := &call.Locate{Where: model.Start{Kind: model.StartLatest}}
		t.host.Call(id, question, func(resp call.Response, err *model.Error) {
			t.asking--
			if t.confirms(id, resp, err) {
				t.replicas[id] = inSync
			} else if err == nil {
				t.replicas[id] = behind
			}
			t.askMore()
		})
	}
	if t.asking == 0 {
		t.due = t.host.Now().Add(passInterval)
	}
}

// confirms reports whether a leader's response shows that the node's replica is in sync.
func (t *catchUpTracker) confirms(id model.GroupID, resp call.Response, err *model.Error) bool {
	located, isLocated := resp.(*call.Located)
	if err == nil && isLocated && !slices.Contains(located.Missing, t.host.Self()) {
		return true
	}
	// A damaged replica is listed until its repair, which may be impossible. Its own knowledge has to do then.
	return err == nil && t.host.IsDamaged(id) && t.host.Follows(id)
}
