package world

import (
	"errors"
	"time"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Probes of finite disks and permanent faults.
const (
	ProbeDiskEnlarged = "operator enlarges a disk"
	ProbeNodeReplaced = "operator replaces a lost node"
)

// SetCapacity gives the node's disk a fixed size in bytes, or no limit with 0. Unlike a fault, a
// capacity outlasts healing and the loss of the data directory.
func (n *Node) SetCapacity(bytes uint64) {
	n.Harm.Capacity = bytes
	n.Disk.SetCapacity(bytes)
	n.watchFromNowOn() // it may not be in World.Nodes yet
	n.World.WatchDisks()
}

// WatchDisks makes the nodes measure their free space. Real nodes always do; here they start once it matters.
func (w *World) WatchDisks() {
	for _, n := range w.Nodes {
		n.watchFromNowOn()
	}
}

func (n *Node) watchFromNowOn() {
	watched := n.watchesDisk()
	n.Harm.Watching = true
	if n.Up && !watched {
		n.WatchDisk()
	}
}

func (n *Node) watchesDisk() bool { return n.World.Opts.Harm.Full > 0 || n.Harm.Watching }

// drawCapacity gives most nodes of a run with finite disks a capacity, and not the same one.
func (n *Node) drawCapacity() {
	if least := n.World.Opts.Harm.Capacity; least > 0 {
		n.SetCapacity(random.Pick(n.World.Stream("capacity "+string(n.ID)), least, least, least*3/2, least*3, 0))
	}
}

// reserveBytes is the size of the node's reserve file. Only nodes with a finite disk have one.
func (n *Node) reserveBytes() int64 {
	if n.Harm.Capacity == 0 {
		return 0
	}
	return int64(n.World.Opts.Limits.FreeLow / 4)
}

// checkSpaceFailure reports a node that stops, or does not start, on a disk that only it has filled.
func (n *Node) checkSpaceFailure(err error) {
	if errors.Is(err, disk.ErrNoSpace) && !n.Harm.Filled && !n.Disk.Limited() {
		n.World.Violate("a node survives filling its disk", "%s: %v", n.ID, err)
	}
}

// stopDelay is how long a process lasts after a fatal error. Meanwhile it is silent, its
// connections stay open, and its queued disk work is still done.
func (n *Node) stopDelay() time.Duration {
	if n.World.Opts.Harm.StopDelay == 0 {
		return 0
	}
	return n.rand.Between(0, n.World.Opts.Harm.StopDelay)
}
