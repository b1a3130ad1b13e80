package world

import (
	"slices"
	"time"
)

// clockFaults records which nodes cannot know that a wall clock was moved or stopped.
type clockFaults struct {
	began   bool
	unaware []*Node // started after the first fault
}

// JumpClock moves the node's wall clock.
func (n *Node) JumpClock(by time.Duration) {
	n.World.clockFaults.began = true
	n.Clock.Jump(n.World.Loop.Now, by)
}

// FreezeClock stops the node's wall clock.
func (n *Node) FreezeClock() {
	n.World.clockFaults.began = true
	n.Clock.Freeze(n.World.Loop.Now)
}

// ClockHasMoved reports whether any wall clock has jumped or stopped so far.
func (w *World) ClockHasMoved() bool { return w.clockFaults.began }

func (f *clockFaults) started(n *Node) {
	if f.began && !slices.Contains(f.unaware, n) {
		f.unaware = append(f.unaware, n)
	}
}

// stepLookedLikeDowntime reports whether the bounds of Kept and AtLeast are void for a log with so
// many replicas. A node that starts with a wrong clock has no monotonic clock to compare it with,
// and one such node is outvoted only if the log has other replicas.
func (w *World) stepLookedLikeDowntime(replicas uint32) bool {
	unaware := len(w.clockFaults.unaware)
	isOutvoted := unaware == 0 || (unaware == 1 && w.Founded > 2 && replicas != 1)
	return w.Excused(startedWithWrongClocks, !w.clocksHold(replicas) && !isOutvoted)
}
