package replica

import (
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
)

// nobody is the sender of a forced snapshot. No replica has this ID, so the response is dropped.
const nobody = math.MaxUint64 / 2

// OutgoingVoters lists the voters of the former membership while a change needs both.
func (r *Replica) OutgoingVoters() []uint64 { return slices.Clone(r.conf.GetVotersOutgoing()) }

// Unapplied returns the durable entries with data that are not known to be committed.
func (r *Replica) Unapplied() (entries []group.Entry) {
	for _, e := range r.log.entries[r.applied+1-r.log.first:] {
		if e.GetType() == pb.EntryNormal && len(e.GetData()) > 0 {
			entries = append(entries, group.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()})
		}
	}
	return entries
}

// ForcedSnapshot returns the message for Install that replaces the replica's state and makes it the only voter.
// This gives up raft's safety: no other replica of the group may ever have a quorum again. index and term must be
// above the replica's own.
func (r *Replica) ForcedSnapshot(index, term uint64, state []byte, learners []model.ReplicaID) *pb.Message {
	self := uint64(r.cfg.Self)
	members := &pb.ConfState{Voters: []uint64{self}, AutoLeave: new(false)}
	for _, id := range learners {
		members.Learners = append(members.Learners, uint64(id))
	}
	return &pb.Message{Type: pb.MsgSnap.Enum(), From: new(uint64(nobody)), To: &self, Term: &term,
		Snapshot: &pb.Snapshot{Data: state, Metadata: &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: members}}}
}

// LastTerm returns the term of the last entry.
func (l *Loader) LastTerm() uint64 {
	if n := len(l.entries); n > 0 {
		return l.entries[n-1].GetTerm()
	}
	return l.appliedTerm
}
