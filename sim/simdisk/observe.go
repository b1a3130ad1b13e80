package simdisk

import "io/fs"

// Fate is what an observer decides about a call.
type Fate uint8

// Fates of a call.
const (
	Proceed Fate = iota
	Fails        // with ErrFault, and with the consequences that Fail describes
	Dies         // as with Interrupt
)

// Observe calls decide before each call that reads, changes or syncs the disk. Unlike Interrupt,
// it outlasts Crash and Heal. A clone has no observer.
func (d *Disk) Observe(decide func(op, name string) Fate) { d.observer = decide }

func (d *Disk) observe(op, name string) error {
	if op == "free" || op == "size" {
		return nil
	}
	switch d.observer(op, name) {
	case Proceed:
	case Dies:
		d.stop, d.interrupted = nil, true
		d.epoch++
	case Fails:
		if op != "sync" && op != "syncdir" {
			return &fs.PathError{Op: op, Path: name, Err: ErrFault}
		}
		d.FailSync(name, 1) // the caller then marks the file as broken
	}
	return nil
}
