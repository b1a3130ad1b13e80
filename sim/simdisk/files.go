package simdisk

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/tapedeck/tapedeck/disk"
)

// This file damages whole files and sectors. The damage is durable at once, and open handles see it.

// Replace gives a file other content, as truncating it or copying another file over it does.
func (d *Disk) Replace(name string, content []byte) error {
	n, err := d.find("replace", name)
	if err != nil {
		return err
	}
	d.used += uint64(len(content)) - uint64(len(n.data))
	n.data, n.undo = slices.Clone(content), nil
	n.badPages = slices.DeleteFunc(n.badPages, func(page int64) bool { return page >= int64(len(content)) })
	d.corrupted = true
	return nil
}

// Delete removes a file. Open handles can still use it.
func (d *Disk) Delete(name string) error {
	n, err := d.find("delete", name)
	if err != nil {
		return err
	}
	dir, base, err := d.parent("delete", name)
	if err != nil {
		return err
	}
	delete(dir.entries, base)
	maps.DeleteFunc(dir.kept, func(_ string, kept *node) bool { return kept == n })
	for _, changes := range dir.edits {
		for i := range changes {
			if changes[i].to == n {
				changes[i].to = nil
			}
		}
	}
	d.unlink(n)
	d.corrupted = true
	return nil
}

// MakeUnreadable turns the page with a byte of a file into a bad sector. Reads and partial writes of
// it fail with disk.ErrUnreadable, until one write covers the page or a truncation removes it.
func (d *Disk) MakeUnreadable(name string, off int64) error {
	n, err := d.find("spoil", name)
	if err != nil {
		return err
	}
	if off >= int64(len(n.data)) {
		return &fs.PathError{Op: "spoil", Path: name, Err: fs.ErrInvalid}
	}
	n.badPages = append(n.badPages, off/disk.PageSize*disk.PageSize)
	d.corrupted = true
	return nil
}

// readable returns how many of size bytes at off come before a bad sector.
func (n *node) readable(off int64, size int) int {
	for _, page := range n.badPages {
		if page < off+int64(size) && off < page+disk.PageSize {
			size = int(max(page-off, 0))
		}
	}
	return size
}

// overwriteBadPages reports whether a write succeeds, and then forgets the bad sectors that it covers.
func (n *node) overwriteBadPages(off int64, size int) bool {
	end := off + int64(size)
	covered := func(page int64) bool { return off <= page && page+disk.PageSize <= end }
	for _, page := range n.badPages {
		if page < end && off < page+disk.PageSize && !covered(page) {
			return false
		}
	}
	n.badPages = slices.DeleteFunc(n.badPages, covered)
	return true
}

func badSector(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: fmt.Errorf("%w: %w", disk.ErrUnreadable, ErrFault)}
}
