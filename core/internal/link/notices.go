package link

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/model"
)

// notice is an append without entries that waits for a while. A leader sends one to
// each follower when its commit index moves: for a message that comes alone, that
// is every second packet to a follower, and another one back, while publishers wait
// for the processor. The next append with entries says the same, so the one that
// waits is dropped for it. Any other packet to the peer takes it along; only when there
// is none in time it goes by itself. The follower's response repeats its last one, and waits likewise.
//
// Notices of the metadata group, and of partitions for which a consumer waits at the follower's node, are not held
// back. Raft lets messages come late and be lost, and takes one of an older term for neither.
type notice struct {
	group model.GroupID
	m     *pb.Message
	due   model.Mono
}

// Notices are the commit notices that wait for one peer, by the moment they are due; one of a group.
type Notices []notice

func (ns Notices) find(g model.GroupID) int {
	return slices.IndexFunc(ns, func(n notice) bool { return n.group == g })
}

// Drop forgets a group's notice, which another append has made needless.
func (ns *Notices) Drop(g model.GroupID) {
	if i := ns.find(g); i >= 0 {
		*ns = slices.Delete(*ns, i, i+1)
	}
}

// Hold keeps a notice and returns when it is due. It takes the place and the time of an earlier one.
func (ns *Notices) Hold(g model.GroupID, m *pb.Message, due model.Mono) model.Mono {
	if i := ns.find(g); i >= 0 {
		(*ns)[i].m = m
		return (*ns)[i].due
	}
	*ns = append(*ns, notice{g, m, due})
	return due
}

// Flush sends the notices that are due, and returns when the next one is.
func (ns *Notices) Flush(now model.Mono, send func(model.GroupID, *pb.Message)) model.Mono {
	n := 0
	for ; n < len(*ns) && (*ns)[n].due <= now; n++ {
		send((*ns)[n].group, (*ns)[n].m)
	}
	if *ns = slices.Delete(*ns, 0, n); len(*ns) == 0 {
		return model.Never
	}
	return (*ns)[0].due
}
