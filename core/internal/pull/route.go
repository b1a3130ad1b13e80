package pull

import (
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/watch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A pull that names this node's rack reads each partition from a replica in that rack. The
// partition's leader says which replicas are in sync.

const (
	// refreshFollowerAfter is when one pull asks the leader again. Other pulls use the old
	// response until followerLifetime.
	refreshFollowerAfter = time.Second
	followerLifetime     = 2 * refreshFollowerAfter
	// followerWait is how long a read waits for a follower to apply messages that the leader has reported. The other
	// reads of the window wait with it.
	followerWait = 50 * time.Millisecond
	// hintPausePerRange spaces the searches for a nearer node, which visit all of a member's partitions.
	hintPausePerRange = 50 * time.Microsecond
)

// rackFollower is the replica in this node's rack that serves a partition's reads.
type rackFollower struct {
	node               model.NodeID // empty: none is in sync
	refreshAt, expires model.Mono
}

// racks caches what reads within a rack need.
type racks struct {
	version   uint64 // of the catalog in byNode
	byNode    map[model.NodeID]string
	followers map[model.GroupID]rackFollower
}

// router holds what one pull knows about racks and about the nodes that served it.
type router struct {
	h     Host
	racks *racks
	rack  string // the consumer's; may be empty
	local bool   // this node served a read of the current round
	bytes call.RackBytes
}

// inRack reports whether a node is in the consumer's rack.
func (t *router) inRack(node model.NodeID) bool {
	if t.rack == "" {
		return false
	}
	r, cat := t.racks, t.h.Catalog()
	if r.byNode == nil || r.version != cat.Version() {
		r.version, r.byNode = cat.Version(), map[model.NodeID]string{}
		for _, n := range cat.Nodes() {
			r.byNode[n.ID] = n.Rack
		}
		maps.DeleteFunc(r.followers, func(_ model.GroupID, f rackFollower) bool { return f.expires <= t.h.Now() })
	}
	return r.byNode[node] == t.rack
}

// rackReplica returns a reachable voter of a group in the consumer's rack, preferably this node, or "".
func (t *router) rackReplica(id model.GroupID, except []model.NodeID) (node model.NodeID) {
	group, ok := t.h.Catalog().Group(id)
	if !ok {
		return ""
	}
	for _, r := range group.Replicas {
		usable := !r.Learner && t.h.Usable(r.Node) && !slices.Contains(except, r.Node)
		if usable && t.inRack(r.Node) && (node == "" || r.Node == t.h.Self()) {
			node = r.Node
		}
	}
	return node
}

// wantsFollower reports whether the usual route of a read would leave the consumer's rack
// although a replica is there.
func (t *router) wantsFollower(group model.GroupID, req *call.Read) bool {
	if !t.inRack(t.h.Self()) || t.h.Holds(group, req) {
		return false
	}
	leader, known := t.h.Leader(group)
	return (!known || !t.inRack(leader)) && t.rackReplica(group, nil) != ""
}

// record notes which node served a read.
func (t *router) record(node model.NodeID, resp call.Response) {
	t.local = t.local || node == t.h.Self()
	if res, ok := resp.(*call.ReadResult); ok && t.rack != "" {
		if t.inRack(node) && t.inRack(t.h.Self()) {
			t.bytes.Same += uint64(res.Size())
		} else {
			t.bytes.Other += uint64(res.Size())
		}
	}
}

// route sends a read to the local follower if it has all that the watcher knows of, or to the rack's follower if it is
// in sync. Otherwise the host picks the local replica or the leader.
func (r *round) route(s *scan, req *call.Read) {
	group, now := s.group, r.h.Now()
	if r.isReplicaCurrent(s) {
		r.readFromNode(s, req, r.h.Self())
		return
	}
	if !r.router.wantsFollower(group, req) {
		r.readFromNode(s, req, "")
		return
	}
	f := r.racks.followers[group]
	if now < f.refreshAt {
		r.readFromNode(s, req, f.node)
		return
	}
	if now < f.expires {
		f.refreshAt = f.expires
		r.racks.followers[group] = f
	}
	r.h.Send(Call{Group: group, Request: &call.Locate{Where: model.Start{Kind: model.StartLatest}},
		Done: func(_ model.NodeID, resp call.Response, err *model.Error) {
			if err != nil {
				r.onRead(s, nil, err)
				return
			}
			node, at := r.router.rackReplica(group, resp.(*call.Located).Missing), r.h.Now()
			if r.racks.followers == nil {
				r.racks.followers = map[model.GroupID]rackFollower{}
			}
			r.racks.followers[group] = rackFollower{node, at.Add(refreshFollowerAfter), at.Add(followerLifetime)}
			r.readFromNode(s, req, node)
		}})
}

// isReplicaCurrent reports whether a follower on this node has a scan's next message, and all later ones that the
// watcher knows of.
func (r *round) isReplicaCurrent(s *scan) bool {
	if !r.trustsWatcher() {
		return false
	}
	view := r.h.Look(s.group)
	isWatched := view.State == watch.Remote || view.State == watch.Watched
	return isWatched && view.End > s.rest.From && r.h.ReplicaEnd(s.group) == view.End
}

// readFromNode makes one attempt at a follower, if one is given, and then takes the usual route.
func (r *round) readFromNode(s *scan, req *call.Read, follower model.NodeID) {
	c := Call{Group: s.group, Request: req}
	direct := follower != "" && r.h.Usable(follower)
	if direct {
		c.Node = follower
		if !r.needsTrueEnd() { // a follower refuses a plain read at its own end
			read := &call.FollowerRead{Read: *req}
			if r.h.Look(s.group).End > req.Offset {
				read.Wait = r.h.LimitWait(followerWait)
			}
			c.Request = read
			c.Wait = read.Wait
		}
	}
	c.Done = func(from model.NodeID, resp call.Response, err *model.Error) {
		if err != nil && direct {
			r.readFromNode(s, req, "")
			return
		}
		r.router.record(from, resp)
		r.onRead(s, resp, err)
	}
	r.h.Send(c)
}

// nextNode returns a better node for the member's next pull, or "". A consumer is sent into its
// rack, and never out of it.
func (r *round) nextNode() model.NodeID {
	if set := r.idle; set != nil {
		if r.h.Now() < set.hintAt {
			return ""
		}
		set.hintAt = r.h.Now().Add(time.Duration(len(set.ranges)) * hintPausePerRange)
	}
	t, leader := &r.router, r.soleLeader()
	// Any replica can serve a backlog, and with watch sessions new messages too.
	suitsFollower := r.backlog() || r.trustsWatcher()
	node, isKnown := r.h.Leader(r.sub.Coordinator)
	if isKnown && node == r.h.Self() && leader == "" && t.rack == "" {
		return "" // whatever replicatesAll would find, which takes long with thousands of partitions
	}
	if isKnown && suitsFollower && r.replicatesAll(node) && (t.rack == "" || t.inRack(node)) {
		// The grants, deliveries and acks need no round trips there.
		if node == r.h.Self() {
			return ""
		}
		return node
	}
	switch {
	case t.rack == "" || t.inRack(leader):
		return leader
	case t.inRack(r.h.Self()):
		return ""
	}
	for group := range r.groups {
		if node := t.rackReplica(group, nil); node != "" {
			return node
		}
	}
	return leader
}

// replicatesAll reports whether a node has a replica of each of the round's partitions.
func (r *round) replicatesAll(node model.NodeID) bool {
	for group := range r.groups {
		if !r.h.Replicates(node, group) {
			return false
		}
	}
	return true
}

// groups yields the granted partitions, some of them twice.
func (r *round) groups(yield func(model.GroupID) bool) {
	for _, s := range r.open {
		if !yield(s.group) {
			return
		}
	}
	if r.idle == nil {
		return
	}
	for i := range r.idle.ranges {
		if !yield(r.idle.ranges[i].group) {
			return
		}
	}
}

// soleLeader returns the other node that leads all of the member's partitions, or "". A member
// that reads from a local replica is behind and stays, because it costs the leader nothing.
func (r *round) soleLeader() (leader model.NodeID) {
	if r.router.local {
		return ""
	}
	for group := range r.groups {
		n, ok := r.h.Leader(group)
		if !ok || n == r.h.Self() || (leader != "" && n != leader) {
			return ""
		}
		leader = n
	}
	if leader != "" {
		r.Probe.Hit(probe.PullNearer)
	}
	return leader
}
