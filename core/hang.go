package core

import (
	"time"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

// A disk that hangs completes nothing and reports nothing, for seconds or for good: a
// controller that resets, a network volume without its network. Heartbeats need no disk, so
// raft keeps a leader whose log nobody can extend, and its partitions would stand still for
// as long. Whoever finds that of its own disk lets others lead until the disk is back.

// Looks are what counts, not time: a process that was itself stopped for a while has
// looked once, and then reads that the disk was done long ago.
const (
	diskLookEvery = 500 * time.Millisecond
	diskHangsFrom = 4 // looks in a row at which a sync is owed and nothing has become durable since the one before
)

// diskWatch looks at the journal while it owes a sync.
type diskWatch struct {
	at      model.Mono // of the next look
	durable uint64     // as it was at the last one
	looks   int        // that saw the same
	hangs   bool
}

// begin is called when a sync was asked for.
func (d *diskWatch) begin(now model.Mono) {
	if d.at == model.Never {
		d.at = now.Add(diskLookEvery)
	}
}

func (s *Shard) lookAtDisk() {
	d, j := &s.disk, &s.journal
	if s.now.Mono < d.at {
		return
	}
	if j.base+j.synced <= j.durable {
		d.at, d.looks = model.Never, 0
		return
	}
	if d.at = s.now.Mono.Add(diskLookEvery); d.durable != j.durable {
		d.durable, d.looks = j.durable, 0
		return
	}
	limit := diskHangsFrom
	if s.Overloaded() {
		limit *= overloadDiskFactor
	}
	if d.looks++; d.looks >= limit && !d.hangs {
		d.hangs = true
		s.cfg.Probe.Hit(probe.DiskHangs)
		s.logError("the disk has been stalled for %v: transferring leadership to other nodes; "+
			"check the system log for disk errors, and stop this node if the disk does not recover",
			time.Duration(d.looks)*diskLookEvery)
	}
}

// diskGoesOn is called when records became durable.
func (s *Shard) diskGoesOn() {
	s.observeDelay(time.Duration(s.disk.looks) * diskLookEvery)
	if s.disk.looks = 0; s.disk.hangs {
		s.disk.hangs = false
		s.info("the disk has recovered")
	}
}

// yield hands a group over whatever is under way in it: nothing of that can end here. Its
// callers are told that the outcome is not known, and the next leader brings it about.
func (s *Shard) yield(m *member) {
	s.toHeir(m, int(s.random()%uint64(len(m.r.Group().Replicas))), m.r.YieldTo)
}
