package core

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
)

// tell is an append without entries that waits for a while. A leader sends one to
// each follower when its commit index moves: for a message that comes alone, that
// is every second packet to a follower, and another one back, while publishers wait
// for the processor. The next append with entries says the same, so the one that
// waits is dropped for it; only when there is none in time it goes by itself.
//
// Nobody waits for what a follower has applied, but for meta's, which every
// gateway reads from its own memory: those are not held back. Raft lets messages
// come late and be lost, and takes one of an older term for neither.
type tell struct {
	group model.GroupID
	m     *pb.Message
	due   model.Mono
}

// hold takes an append without entries, in place of an earlier one. It says no to
// what has to go now, and forgets what that makes needless.
func (ps *peerSet) hold(p *peer, g model.GroupID, m *pb.Message) bool {
	if m.GetType() != pb.MsgApp || ps.cfg.Timing.Tell < 0 {
		return false
	}
	i := slices.IndexFunc(p.tells, func(t tell) bool { return t.group == g })
	if len(m.GetEntries()) > 0 || g == model.MetaGroup || ps.cfg.Choice.Rare(choice.TellNow) {
		if i >= 0 {
			p.tells = slices.Delete(p.tells, i, i+1)
		}
		return false
	}
	if i >= 0 {
		p.tells[i].m = m
		return true
	}
	due := ps.now.Mono.Add(ps.cfg.Timing.Tell)
	p.tells = append(p.tells, tell{g, m, due})
	ps.tellAt = min(ps.tellAt, due)
	return true
}

// tellAll sends what waited for its time. The alarm stays when what it was for is
// gone: moving it with each message would cost more than a tick for nothing.
func (ps *peerSet) tellAll() {
	ps.tellAt = model.Never
	for _, p := range ps.all {
		n := 0
		for n < len(p.tells) && p.tells[n].due <= ps.now.Mono {
			ps.putRaft(p, p.tells[n].group, p.tells[n].m)
			n++
		}
		p.tells = slices.Delete(p.tells, 0, n)
		if len(p.tells) > 0 {
			ps.tellAt = min(ps.tellAt, p.tells[0].due)
		}
	}
}
