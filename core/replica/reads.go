package replica

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"

	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// reads coalesces linearizable reads: at most one round of heartbeats is under
// way; what arrives meanwhile shares the next. A round started before a read
// arrived cannot serve it.
type reads struct {
	round    uint64
	running  []read // served by the round under way
	waiting  []read // for the next
	deadline model.Mono
	known    bool // the round's index is known; waiting for apply
	index    uint64
}

// read is a request of the machine or, if done is set, a call of Confirm.
type read struct {
	ref    group.Ref
	done   func(leading bool)
	served func(index uint64) // see ReadObserver
}

// ReadObserver is told of each linearizable read when it arrives, and returns a function that takes the index at which
// it is served.
type ReadObserver func(g model.GroupID) (served func(index uint64))

func (q *reads) add(r *Replica, x read) {
	if r.cfg.ObserveRead != nil {
		x.served = r.cfg.ObserveRead(r.cfg.Group.ID)
	}
	q.waiting = append(q.waiting, x)
	r.s.Touched(r.cfg.Group.ID)
}

func (q *reads) idle() bool { return len(q.running) == 0 }

// ReadIndex asks for a linearizable point: ReadIndexDone or a NOT_LEADER reply.
func (r *Replica) ReadIndex(ref group.Ref) {
	if !r.leading {
		r.s.Reply(ref, r.host.NotLeader())
		return
	}
	r.reads.add(r, read{ref: ref})
}

// Confirm is ReadIndex for callers other than the machine.
func (r *Replica) Confirm(done func(leading bool)) {
	if !r.leading {
		done(false)
		return
	}
	r.reads.add(r, read{done: done})
}

func (q *reads) confirmed(r *Replica, rs raft.ReadState) {
	if len(rs.RequestCtx) == 8 && binary.LittleEndian.Uint64(rs.RequestCtx) == q.round && !q.idle() {
		q.known, q.index = true, rs.Index
		if rs.Index > r.applied {
			r.cfg.Probe.Hit(probe.ReadAheadOfApply)
		}
	}
}

// advance finishes a round whose index is applied and starts the next.
func (q *reads) advance(r *Replica) {
	if !q.idle() && q.known && r.applied >= q.index && r.leading {
		done := q.running
		q.running, q.known = nil, false
		for _, x := range done {
			if x.served != nil {
				x.served(q.index)
			}
			if x.done != nil {
				x.done(true)
				continue
			}
			r.machine.ReadIndexDone(r.host, x.ref)
		}
	}
	if q.idle() && len(q.waiting) > 0 && r.leading {
		q.running, q.waiting = q.waiting, nil
		q.round++
		q.deadline = r.s.Now().Add(r.cfg.ReadIndexWait)
		r.rn.ReadIndex(binary.LittleEndian.AppendUint64(nil, q.round))
	}
}

// expire gives up a round that found no quorum in time.
func (q *reads) expire(r *Replica, now model.Mono) {
	if !q.idle() && now >= q.deadline {
		r.cfg.Probe.Hit(probe.ReadsWithoutQuorum)
		q.fail(r)
	}
}

// fail gives all reads up. The machine may lead on, and must not keep them.
func (q *reads) fail(r *Replica) {
	refs := append(q.running, q.waiting...)
	q.running, q.waiting, q.known = nil, nil, false
	q.round++
	for _, x := range refs {
		if x.done != nil {
			x.done(false)
			continue
		}
		r.s.Reply(x.ref, r.host.NotLeader())
		r.machine.Cancel(r.host, x.ref)
	}
}
