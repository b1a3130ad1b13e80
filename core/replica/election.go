package replica

import (
	"fmt"
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/tapedeck/tapedeck/core/assert"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// clock is the election clock of a replica that does not lead. Contact with a
// leader, a granted vote, and any change of term or role rearm it.
type clock struct {
	forgetAt   model.Mono // a leader silent until then is forgotten
	campaignAt model.Mono
	claimEnd   model.Mono // until when a live node stands in for the leader; Never until it releases the claim
	attempts   uint64
	ranOut     bool // and its turn to campaign has not come
}

func (c *clock) rearm(r *Replica) {
	now := r.s.Now()
	c.attempts++
	c.ranOut = false
	c.claimEnd = model.Never
	c.forgetAt = now.Add(r.cfg.Election)
	c.campaignAt = c.forgetAt.Add(r.jitter())
}

// endClaim makes the leader's claim end no later than the given time.
func (c *clock) endClaim(at model.Mono) { c.claimEnd = min(c.claimEnd, at) }

// vouch counts the moment at which the leader's node was heard as contact with the leader.
func (c *clock) vouch(r *Replica, heard model.Mono) {
	if at := min(heard.Add(r.cfg.Election), c.claimEnd); at > c.forgetAt {
		c.campaignAt = c.campaignAt.Add(at.Sub(c.forgetAt))
		c.forgetAt = at
	}
}

// jitter is in [0, T): a hash of seed, group, replica, term and attempt, so that
// equal runs draw equal times and no two replicas stay in step.
func (r *Replica) jitter() time.Duration {
	var b [40]byte
	for i, v := range [5]uint64{r.cfg.Seed, uint64(r.cfg.Group.ID), uint64(r.cfg.Self), r.term, r.clock.attempts} {
		for j := range 8 {
			b[8*i+j] = byte(v >> (8 * j))
		}
	}
	return time.Duration(xxhash.Sum64(b[:]) % uint64(r.cfg.Election))
}

// Tick carries out what is due at a moment until which all that arrived was taken up,
// and says whether the replica wants to campaign. heard is when the node that leads, as
// far as this replica knows, was heard last; 0 if that is not known.
func (r *Replica) Tick(now, heard model.Mono) (runs bool) {
	r.reads.expire(r, now)
	if r.role == raft.StateLeader {
		return false
	}
	if now >= r.clock.forgetAt {
		r.clock.vouch(r, heard)
	}
	if now >= r.clock.forgetAt {
		r.clock.forgetAt = model.Never
		// Learners and unpromotable replicas forget, too: one promoted without
		// knowing it must be able to grant.
		if err := r.rn.ForgetLeader(); err == nil {
			if r.lead != raft.None {
				r.cfg.Probe.Hit(probe.LeaderForgotten)
			}
			r.s.Touched(r.cfg.Group.ID)
		}
	}
	r.clock.ranOut = r.clock.ranOut || now >= r.clock.campaignAt
	return r.clock.ranOut
}

// Campaign lets a replica campaign that wanted to, unless it has heard of a leader or a
// candidate since. A former vote or term of it must be on the disk: another one would
// only wait behind it.
func (r *Replica) Campaign() bool {
	if !r.clock.ranOut || r.role == raft.StateLeader {
		return false
	}
	r.clock.rearm(r)
	if r.promising() || r.s.Now() < r.abstainUntil || r.waitsForOtherLeader() {
		return false
	}
	// It does nothing while unpromotable or with membership changes unapplied, and says
	// nothing of it.
	err := r.rn.Campaign()
	assert.NoError(err, "raft takes a local request to campaign")
	r.s.Touched(r.cfg.Group.ID)
	return true
}

// Campaigns says that a campaign is under way whose time has not run out.
func (r *Replica) Campaigns() bool {
	return !r.leading && !r.clock.ranOut && r.rn.BasicStatus().RaftState != raft.StateFollower
}

// Deadline is when Tick has something to do.
func (r *Replica) Deadline() model.Mono {
	d := r.reads.deadline
	if r.reads.idle() {
		d = model.Never
	}
	if r.role == raft.StateLeader {
		return d
	}
	if r.clock.ranOut {
		return min(d, r.clock.forgetAt)
	}
	return min(d, r.clock.forgetAt, r.clock.campaignAt)
}

// Beat is a leader's tick, once per heartbeat interval unless it is Settled.
func (r *Replica) Beat() {
	if r.role != raft.StateLeader {
		return
	}
	r.checkQuorum()
	r.expireTransfer()
	if r.heartbeatIsDue() {
		r.stepLocal(pb.MsgBeat)
	}
	r.beats++
	r.watchCommits()
	r.retrySnapshots(func(id uint64, pr *tracker.Progress) bool {
		// One that is installed, and behind which the log begins by now, is followed by the
		// next at once: the later it comes, the more there is to copy, and the further the
		// log is when that is done.
		return pr.Match >= pr.PendingSnapshot || !r.inTransit(id) && r.beats%26 == 0
	})
	if r.beats%sampleBeats == 0 {
		r.past, r.seen = r.seen, r.applied
	}
	r.s.Touched(r.cfg.Group.ID)
}

// sampleBeats of a leader lie between two looks at how far it is, for InSync.
const sampleBeats = 10

// InSync says of a leader that another replica has what was there a moment ago: half a
// second to a second while messages come.
func (r *Replica) InSync(id model.ReplicaID) (ok bool) {
	r.rn.WithProgress(func(at uint64, _ raft.ProgressType, pr tracker.Progress) {
		if at == uint64(id) {
			ok = pr.State == tracker.StateReplicate && r.isActive(at) && pr.Match >= r.past
		}
	})
	return ok
}

// retrySnapshots reports snapshots under way as failed: a lost one would keep
// its replica waiting until the leader changes. A new one is small, and the
// receiver goes on copying where it was.
func (r *Replica) retrySnapshots(which func(uint64, *tracker.Progress) bool) {
	var ids []uint64
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State != tracker.StateSnapshot || !which(id, new(pr)) {
			return
		}
		ids = append(ids, id)
		if pr.Match < pr.PendingSnapshot {
			r.cfg.Probe.Hit(probe.SnapshotLost)
		}
	})
	for _, id := range ids {
		r.rn.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// PeerDown says that the stream to a node was lost.
func (r *Replica) PeerDown(node model.NodeID) {
	on := func(id uint64) bool { return r.peers[id].Node == node }
	maps.DeleteFunc(r.sent, func(id uint64, _ sentTo) bool { return on(id) })
	if r.role == raft.StateLeader {
		r.retrySnapshots(func(id uint64, _ *tracker.Progress) bool { return on(id) })
		for _, p := range r.cfg.Group.Replicas {
			if p.Node == node {
				r.rn.ReportUnreachable(uint64(p.ID))
				r.Remind(p.ID)
			}
		}
		r.s.Touched(r.cfg.Group.ID)
		return
	}
	if r.lead != raft.None && on(r.lead) {
		// Shorten the wait; the pre-vote still decides.
		now := r.s.Now()
		r.clock.vouch(r, now) // the timers lag while the node's timer stands in for them
		r.clock.endClaim(now)
		r.clock.forgetAt = now
		r.clock.campaignAt = min(r.clock.campaignAt, now.Add(r.cfg.Heartbeat/2+r.jitter()/2))
	}
}

// silent is raft's logger: the default one prints wall-clock times. What raft
// would die of is a broken invariant and panics with its own words.
type silent struct{}

func (silent) Debug(...any)              {}
func (silent) Debugf(string, ...any)     {}
func (silent) Error(...any)              {}
func (silent) Errorf(string, ...any)     {}
func (silent) Info(...any)               {}
func (silent) Infof(string, ...any)      {}
func (silent) Warning(...any)            {}
func (silent) Warningf(string, ...any)   {}
func (silent) Fatal(v ...any)            { panic(fmt.Sprint(v...)) }
func (silent) Fatalf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
func (silent) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (silent) Panicf(f string, v ...any) { panic(fmt.Sprintf(f, v...)) }
