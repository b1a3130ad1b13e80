package simdisk

// Change is a call that has changed files or folders, or has synced them.
type Change struct {
	Op      string // create, mkdir, write, truncate, rename, remove, sync or syncdir
	Name    string
	NewName string // of a rename
	Offset  int64  // where a write began, or the size after a truncate
	Data    []byte // the part of a write that fitted; valid only during the callback
}

// OnChange calls f after each change through FS. It outlasts Crash and Heal. A clone has no callback.
func (d *Disk) OnChange(f func(Change)) { d.onChange = f }

func (d *Disk) changed(c Change) {
	if d.onChange != nil {
		d.onChange(c)
	}
}
