package simdisk

import (
	"math/rand/v2"
	"slices"
)

// Discard is a call that has just given up data: a remove, a rename or a truncation.
type Discard struct {
	Op   string // "remove", "rename" or "truncate"
	Name string // after a rename, the new name

	dirs []*node // whose latest edit is this call
	file *node   // that was truncated
}

// OnDiscard calls f after each Discard. It outlasts Crash and Heal, and a clone does not inherit it.
func (d *Disk) OnDiscard(f func(Discard)) { d.onDiscard = f }

func (d *Disk) discarded(c Discard) {
	if d.onDiscard != nil {
		d.onDiscard(c)
	}
}

// Used returns the size of all files in bytes.
func (d *Disk) Used() uint64 { return d.used }

// AfterPowerLoss returns a copy of the disk, without faults or a size limit, as a crash would leave it now.
// If kept is not nil, that call has reached the disk, whatever becomes of earlier ones. It must be the latest
// call, so pass it only from the function of OnDiscard.
func (d *Disk) AfterPowerLoss(mode CrashMode, kept *Discard, rng *rand.Rand) *Disk {
	out, copies := d.clone()
	out.limited = false
	if kept == nil {
		out.Crash(mode, rng)
		return out
	}
	for _, dir := range kept.dirs {
		// A directory or file has no copy if its removal is durable.
		if c := copies[dir]; c != nil {
			c.keepLatestEdit()
		}
	}
	out.Crash(mode, rng)
	if c := copies[kept.file]; c != nil && len(c.data) > len(kept.file.data) {
		out.resize(c, int64(len(kept.file.data)))
	}
	return out
}

// keepLatestEdit makes a directory's latest edit durable.
func (n *node) keepLatestEdit() {
	last := len(n.edits) - 1
	latest := n.edits[last]
	n.edits = n.edits[:last]
	for _, c := range latest {
		if c.to == nil {
			delete(n.kept, c.name)
		} else {
			n.kept[c.name] = c.to
		}
		// An earlier edit of the same name cannot take effect after this one.
		for i := range n.edits {
			n.edits[i] = slices.DeleteFunc(n.edits[i], func(earlier change) bool { return earlier.name == c.name })
		}
	}
}
