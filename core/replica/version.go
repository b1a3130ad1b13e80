package replica

import (
	"cmp"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// ClusterVersion returns the version needed to apply the message's snapshot and entries in group g.
func (m *Message) ClusterVersion(g model.GroupID) (compat.Version, error) {
	if m.GetType() == pb.MsgForgetLeader {
		return compat.V4, nil
	}
	return clusterVersion(g, m.GetSnapshot().GetData(), m.GetEntries())
}

// ClusterVersion returns the version needed to apply the loaded state and entries in group g.
func (l *Loader) ClusterVersion(g model.GroupID) (compat.Version, error) {
	return clusterVersion(g, l.machine, l.entries)
}

// EntryVersion returns the cluster version needed to apply entry i, which Entry must have found.
func (r *Replica) EntryVersion(i uint64) (compat.Version, error) {
	return clusterVersion(r.cfg.Group.ID, nil, r.log.entries[i-r.log.first:][:1])
}

func clusterVersion(g model.GroupID, snapshot []byte, entries []*pb.Entry) (compat.Version, error) {
	needed, err := compat.OfSnapshot(g, snapshot)
	for _, e := range entries {
		if e.GetType() == pb.EntryNormal {
			v, entryErr := compat.OfEntry(g, e.GetData())
			needed, err = max(needed, v), cmp.Or(err, entryErr)
		}
	}
	return needed, err
}
