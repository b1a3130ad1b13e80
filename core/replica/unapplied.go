package replica

import pb "go.etcd.io/raft/v3/raftpb"

// UnappliedBytes is the size of the entries that the replica has accepted and not applied yet.
func (r *Replica) UnappliedBytes() int {
	bytes := r.log.bytes - r.log.kept
	for i := range r.writes {
		for _, e := range r.writes[i].entries {
			bytes += entrySize(e)
		}
	}
	return bytes
}

// Stores reports whether an entry from a leader is already applied or in the durable log.
func (r *Replica) Stores(e *pb.Entry) bool {
	term, _, ok := r.Entry(e.GetIndex())
	return e.GetIndex() <= r.applied || ok && term == e.GetTerm()
}
