package replica

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// Before cluster version 6, nodes do not compare claims, and followers of earlier releases need raft heartbeats. From
// version 4 they tolerate a pause that is as long as the group has been idle, between one and maxPauseTimeouts
// election timeouts. Without that, an idle node with 2,000 partitions takes more than twice the CPU time.

// maxPauseTimeouts bounds the pause between a group's heartbeats, in election timeouts.
const maxPauseTimeouts = 8

// backoff is a leader's state of those pauses.
type backoff struct {
	idleSince model.Mono // never earlier than on a follower
	// contactedAt is when the leader last sent entries or a heartbeat to all followers; 0: a heartbeat is due.
	contactedAt model.Mono
}

func (r *Replica) backsOff() bool { return r.cfg.BacksOff != nil && r.cfg.BacksOff() }

// SkipBeat reports whether a settled leader's heartbeat can wait for another election timeout. It cannot if reachable
// is false, which a caller without Config.Liveness passes while a replica's node does not respond.
func (r *Replica) SkipBeat(reachable bool) bool {
	b, now := &r.backoff, r.s.Now()
	if !reachable || !r.backsOff() {
		b.idleSince = now
		return false
	}
	pause := min(b.contactedAt.Sub(b.idleSince), maxPauseTimeouts*r.cfg.Election)
	// The turns come a little late, which must not cost a whole one.
	latest := b.contactedAt.Add(max(pause, r.cfg.Election) + r.cfg.Heartbeat)
	return b.contactedAt != 0 && now.Add(r.cfg.Election) < latest
}

// toleratedPause returns how long after an election timeout a follower waits for its group's next heartbeat.
func (r *Replica) toleratedPause() time.Duration {
	if r.backsOff() {
		return maxPauseTimeouts * r.cfg.Election * 3 / 2
	}
	return r.cfg.Election
}
