package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// Progress is how far a change of members has come.
type Progress uint8

// Stages of a change.
const (
	ChangePending Progress = iota // something is under way, or this replica cannot tell
	ChangeRemoved                 // the old replica is out; the new one may be begun on its node
	ChangeDone
	ChangeGivenUp // the new replica is not a member and will not be
)

// Carry takes a change of members one step further, if this replica leads and
// nothing of it is under way, and says how far it is. It is called again until
// it says ChangeDone or ChangeGivenUp. gone says that the new replica's data folder
// is no more, or that its node is not to have it: it is not waited for.
func (r *Replica) Carry(c model.Change, gone bool) Progress {
	if !r.readyForChange() {
		return ChangePending
	}
	if gone && !slices.Contains(r.conf.GetVoters(), uint64(c.Add.ID)) && (c.Add.ID != 0 || r.Has(c.Remove)) {
		return r.giveUp(c)
	}
	if progress := r.carry(c, gone); progress != ChangeDone {
		return progress
	}
	return r.confirm(c)
}

// readyForChange reports whether this replica leads and its last membership change is complete.
func (r *Replica) readyForChange() bool {
	if !r.leading || r.handing {
		return false
	}
	if r.changing() {
		r.leaveJoint()
		return false
	}
	return r.durable.Commit >= r.confAt
}

// confirm ends a change whose membership is in force on the leader.
func (r *Replica) confirm(c model.Change) Progress {
	if r.confirmed == c.ID {
		return ChangeDone
	}
	// Followers use the old membership until they learn that the change is committed, and
	// its quorum may depend on this replica. Committing one more entry, an empty change,
	// makes that commit index durable on a quorum.
	if r.change(pb.ConfChangeRemoveNode, raft.None) {
		r.confirmed = c.ID
	}
	return ChangePending
}

// giveUp takes a replica whose folder is no more out of the membership, if it is
// in it at all: applying the removal shows that this replica still leads, and
// that nobody else is promoting it, or removing one that is to stay. Whoever hears of
// the end must know by then whether the old replica is out already, or would count it
// among the members. Where nobody was to be added the removal is of no replica, 0.
func (r *Replica) giveUp(c model.Change) Progress {
	id := uint64(c.Add.ID)
	if r.givenUp == c.ID && !r.isMember(id) {
		if c.Remove != 0 && !c.Removed && !r.isMember(uint64(c.Remove)) {
			return ChangeRemoved
		}
		return ChangeGivenUp
	}
	if r.change(pb.ConfChangeRemoveNode, id) {
		r.givenUp = c.ID
	}
	return ChangePending
}

func (r *Replica) carry(c model.Change, lost bool) Progress {
	add, remove := uint64(c.Add.ID), uint64(c.Remove)
	gone := remove == 0 || !r.isMember(remove)
	sameNode := add != 0 && remove != 0 && r.peers[remove].Node == c.Add.Node
	// Of one or two voters a leader does not propose its own removal: with an entry
	// in its log that the others lack, it would deny them the vote that they need as
	// long as they have not heard that it is out.
	if !gone && remove == uint64(r.cfg.Self) && len(r.conf.GetVoters()) <= 2 &&
		(add == 0 || sameNode || slices.Contains(r.conf.GetVoters(), add)) {
		r.yieldUntil = r.s.Now().Add(2 * r.cfg.Heartbeat)
		return ChangePending
	}
	switch {
	case add == 0:
		if gone {
			return ChangeDone
		}
		r.change(pb.ConfChangeRemoveNode, remove)
	case !r.isMember(add):
		if sameNode && !gone {
			r.change(pb.ConfChangeAddLearnerNode, add, remove)
		} else {
			r.change(pb.ConfChangeAddLearnerNode, add)
		}
	case sameNode && !gone:
		r.change(pb.ConfChangeRemoveNode, remove)
	case sameNode && !c.Removed:
		return ChangeRemoved
	case !lost && !r.caughtUp(add):
	case c.Add.Learner:
		if gone {
			return ChangeDone
		}
		r.change(pb.ConfChangeRemoveNode, remove)
	case !slices.Contains(r.conf.GetVoters(), add):
		if gone || remove == uint64(r.cfg.Self) && len(r.conf.GetVoters()) <= 2 {
			r.change(pb.ConfChangeAddNode, add)
		} else {
			r.change(pb.ConfChangeAddNode, add, remove)
		}
	case !gone:
		r.change(pb.ConfChangeRemoveNode, remove)
	default:
		return ChangeDone
	}
	return ChangePending
}

// changing says that a membership change is in the log and not applied, or that
// the joint membership is not left yet.
func (r *Replica) changing() bool {
	return r.confUnderWay || r.confIndex > r.applied || len(r.conf.GetVotersOutgoing()) > 0
}

// leaveJoint proposes to leave the joint membership. Raft does so by itself, but
// only once, when a leader applies something in it: if that leader was handing
// over just then and the other never took over, a group without traffic would
// stay in both memberships for good.
func (r *Replica) leaveJoint() {
	if r.confUnderWay || r.confIndex > r.applied {
		return
	}
	r.cfg.Probe.Hit(probe.JointLeftLate)
	r.confUnderWay = r.rn.ProposeConfChange(&pb.ConfChangeV2{}) == nil
	r.s.Touched(r.cfg.Group.ID)
}

func (r *Replica) isMember(id uint64) bool {
	return slices.Contains(r.conf.GetVoters(), id) || slices.Contains(r.conf.GetLearners(), id) ||
		slices.Contains(r.conf.GetVotersOutgoing(), id) || slices.Contains(r.conf.GetLearnersNext(), id)
}

// caughtUp says that a learner follows the log closely and answers.
func (r *Replica) caughtUp(id uint64) bool {
	near := false
	r.rn.WithProgress(func(p uint64, _ raft.ProgressType, pr tracker.Progress) {
		if p == id {
			near = pr.State == tracker.StateReplicate && r.isActive(p) && pr.Match+64 >= r.applied
		}
	})
	return near
}

// change proposes one membership change: first does what to id, the rest remove.
// More than one goes through a joint membership, which raft leaves by itself.
func (r *Replica) change(first pb.ConfChangeType, id uint64, remove ...uint64) bool {
	cc := &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: first.Enum(), NodeId: &id}}}
	for _, old := range remove {
		cc.Changes = append(cc.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &old})
	}
	// Of two voters the other one needs the vote of who is out until it knows that, and
	// is denied it if that one's log is longer. So nothing follows the change before it is
	// applied: a leader sends what it has not written yet, and may lose.
	r.propose()
	r.parting = len(r.conf.GetVoters()) <= 2 && slices.ContainsFunc(cc.Changes, func(c *pb.ConfChangeSingle) bool {
		return c.GetType() == pb.ConfChangeRemoveNode && slices.Contains(r.conf.GetVoters(), c.GetNodeId())
	})
	r.confUnderWay = r.rn.ProposeConfChange(cc) == nil // its index shows in the next Ready
	r.s.Touched(r.cfg.Group.ID)
	return r.confUnderWay
}

// Expel takes a member out that the catalog does not name any more.
func (r *Replica) Expel(id model.ReplicaID) {
	if r.leading && !r.handing && !r.changing() && r.durable.Commit >= r.confAt {
		r.change(pb.ConfChangeRemoveNode, uint64(id))
	}
}

// Has says whether a replica is a member of the membership in force.
func (r *Replica) Has(id model.ReplicaID) bool { return r.isMember(uint64(id)) }

// IsOut says, at the leader, that a replica is no member, and that this is not about to
// change. An older catalog may still name one that is out.
func (r *Replica) IsOut(id model.ReplicaID) bool {
	return r.leading && !r.changing() && r.durable.Commit >= r.confAt && !r.isMember(uint64(id))
}

// Members lists who is a member in force, if that is more than n.
func (r *Replica) Members(n int) []uint64 {
	if len(r.conf.GetVoters())+len(r.conf.GetLearners()) <= n {
		return nil
	}
	return slices.Concat(r.conf.GetVoters(), r.conf.GetLearners())
}

// Voters lists the voters in force.
func (r *Replica) Voters() []uint64 { return slices.Clone(r.conf.GetVoters()) }

// hasSelf says whether this replica is a member of the membership in force; one
// that joins knows of none until its first snapshot.
func (r *Replica) hasSelf() bool { return r.isMember(uint64(r.cfg.Self)) || r.applied == 0 }
