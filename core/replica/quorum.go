package replica

// Raft's own quorum check needs responses in every period, which an idle group does not send. Leaders are therefore
// never ticked, and this file does what their ticks would: it ends a leadership without a quorum, or a failed transfer.

// isActive reports whether a leader counts on a replica.
func (r *Replica) isActive(id uint64) bool {
	return id == uint64(r.cfg.Self) || r.cfg.Liveness.Supports(r.peers[id])
}

func (r *Replica) hasQuorum() bool {
	hasMajority := func(voters []uint64) bool {
		active := 0
		for _, id := range voters {
			if r.isActive(id) {
				active++
			}
		}
		return len(voters) == 0 || 2*active > len(voters)
	}
	return hasMajority(r.conf.GetVoters()) && hasMajority(r.conf.GetVotersOutgoing())
}

// timeoutBeats is the election timeout in beats. Counting those gives a leader that was paused time to catch up.
func (r *Replica) timeoutBeats() int { return max(2, int(r.cfg.Election/r.cfg.Heartbeat)) }

// checkQuorum steps down after an election timeout without a quorum. That keeps a group's leader through a broken
// connection that is soon replaced.
func (r *Replica) checkQuorum() {
	if r.hasQuorum() {
		r.beatsWithoutQuorum = 0
		return
	}
	r.beatsWithoutQuorum++
	if r.beatsWithoutQuorum >= r.timeoutBeats() {
		r.becomeFollower()
	}
}

// expireTransfer lets a leader take proposals again if its successor has not taken over in time.
func (r *Replica) expireTransfer() {
	if !r.handing {
		return
	}
	r.transferBeats++
	if r.transferBeats >= r.timeoutBeats() {
		r.rn.TransferLeader(uint64(r.cfg.Self)) // which only aborts the previous transfer
	}
}
