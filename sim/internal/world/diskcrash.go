package world

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/sim/internal/config"
)

const (
	probeCrashInDiskWork = "crash inside a disk operation"
	probeCrashInRecovery = "crash inside recovery"
)

// CrashDuringDiskWork arranges a crash inside a multi-step disk operation, which is otherwise a
// single event. Counting starts when the node creates, renames, truncates or removes a file with
// the prefix. The node crashes after that many further changes or fsyncs, and restarts.
func (n *Node) CrashDuringDiskWork(prefix string, calls uint64, keep config.Unsynced, down time.Duration) {
	w, counting := n.World, false
	n.Disk.Interrupt(func(op, name string) bool {
		if !counting {
			counting = strings.HasPrefix(name, prefix) && op != "write" && op != "sync" && op != "syncdir"
			return false
		}
		if calls > 0 {
			calls--
			return false
		}
		w.Fault(n.ID, KindNotice, "crashes before %s %s", op, name)
		n.DieInDiskWork(keep, down)
		return true
	})
}

// DieInDiskWork crashes a node whose disk has just been interrupted, and starts it again later.
func (n *Node) DieInDiskWork(keep config.Unsynced, down time.Duration) {
	if n.Host == nil {
		n.World.Probe(probeCrashInRecovery)
	} else {
		n.World.Probe(probeCrashInDiskWork)
	}
	n.Harm.stopping = true
	boot := n.Boot
	n.World.Loop.After(0, func() {
		if n.Boot == boot && n.Up {
			n.Crash(keep)
			n.StartIn(down)
		}
	})
}
