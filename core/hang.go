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

func (j *journalState) lookAtDisk() {
	d := &j.disk
	if j.now.Mono < d.at {
		return
	}
	if j.base+j.synced <= j.durable {
		d.at, d.looks = model.Never, 0
		return
	}
	if d.at = j.now.Mono.Add(diskLookEvery); d.durable != j.durable {
		d.durable, d.looks = j.durable, 0
		return
	}
	limit := diskHangsFrom
	if j.overload.active() {
		limit *= overloadDiskFactor
	}
	if d.looks++; d.looks >= limit && !d.hangs {
		d.hangs = true
		j.cfg.Probe.Hit(probe.DiskHangs)
		j.logError("the disk has been stalled for %v: transferring leadership to other nodes; "+
			"check the system log for disk errors, and stop this node if the disk does not recover",
			time.Duration(d.looks)*diskLookEvery)
	}
}

// diskGoesOn is called when records became durable.
func (j *journalState) diskGoesOn() {
	j.overload.observeDelay(time.Duration(j.disk.looks) * diskLookEvery)
	if j.disk.looks = 0; j.disk.hangs {
		j.disk.hangs = false
		j.info("the disk has recovered")
	}
}

// yield hands a group over whatever is under way in it: nothing of that can end here. Its
// callers are told that the outcome is not known, and the next leader brings it about.
func (s *Shard) yield(m *member) {
	s.toHeir(m, int(s.random()%uint64(len(m.r.Group().Replicas))), m.r.YieldTo)
}
