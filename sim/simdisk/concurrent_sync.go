package simdisk

// BeginSync models an fsync that runs beside writes. It returns a function that runs work whose file syncs began now,
// so that they do not cover the writes in between.
func (d *Disk) BeginSync() (finish func(work func())) {
	uncovered := d.writes + 1
	return func(work func()) {
		d.uncovered = uncovered
		defer func() { d.uncovered = 0 }()
		work()
	}
}

func (d *Disk) countWrite() uint64 {
	d.writes++
	return d.writes
}

func (d *Disk) isCoveredBySync(u undo) bool { return d.uncovered == 0 || u.serial < d.uncovered }
