package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
)

// placeholderWait is how long after its start a replica with a placeholder lets others lead. If none can, it commits
// the entry as lost data. By then its producer has stopped retrying, and will not be told that the batch is stored.
const placeholderWait = model.CrowdedExpiry

// waitsForOtherLeader reports whether this replica, as leader, would have to replicate a batch that it has lost.
func (r *Replica) waitsForOtherLeader() bool {
	if len(r.conf.GetVoters()) <= 1 || r.s.Now().Sub(r.startedAt) >= placeholderWait {
		return false
	}
	return slices.ContainsFunc(r.log.entries, func(e *pb.Entry) bool {
		return e.GetIndex() > r.applied && batch.IsPlaceholder(e.GetData())
	})
}
