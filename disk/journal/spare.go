package journal

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/osdisk"
)

// Files of generations that went are written over rather than removed and made
// anew: a file system makes a write over what is there already durable without
// writing down where it is, which takes a third less time and work, and no sync
// waits while it gives a file's blocks back.
//
// What a file holds from its earlier use stands behind the frames written since.
// The recovery rule takes it for a torn tail: every frame names its generation.
// Two files are always new or cut to what they hold, since no such tail may be
// there: a generation's first one, which holds its start and nothing else, and
// every one that another follows.
const (
	spareFolder = "spare"
	// maxSpares bounds what is kept, some 16 MiB each: as many as the longest
	// generation has. With short ones there are five.
	maxSpares = 17
	// roomForSpares is how much must be free for any to be kept: on a disk that fills,
	// what is held for speed would be what messages are refused for.
	roomForSpares = 1 << 30
	roomInFiles   = 64 // the same, for files of another size
)

// clearSpares makes the folder of spare files, empty. One that is there from an
// earlier run may be a journal's file under its former name, as not every file system
// makes both ends of a rename durable at once: it must not be written over. Nor may,
// for the same reason, the files of generations that were there: see found.
func (e *Engine) clearSpares() error {
	e.spares = nil
	folder := filepath.Join(e.dir, spareFolder)
	if err := os.RemoveAll(folder); err != nil {
		return err
	}
	return osdisk.MkdirOwned(folder, folderMode)
}

// discard puts a file of a generation that holds nothing any more among the spares, or
// removes it.
func (e *Engine) discard(g disk.Generation, path string) error {
	if e.library || len(e.spares) >= maxSpares || g.Compare(e.found) <= 0 {
		return os.Remove(path)
	}
	if !e.roomy() {
		return errors.Join(os.Remove(path), e.clearSpares())
	}
	spare := filepath.Join(e.dir, spareFolder, filepath.Base(filepath.Dir(path))+"-"+filepath.Base(path))
	if err := os.Rename(path, spare); err != nil {
		return err
	}
	e.spares = append(e.spares, spare)
	return nil
}

// roomy says whether the disk has room for files that are kept for their speed alone.
func (e *Engine) roomy() bool {
	if e.watch.Free != nil {
		fileBytes := cmp.Or(uint64(e.watch.FileBytes), roomForSpares/roomInFiles)
		free, err := e.watch.Free()
		return err != nil || free >= roomInFiles*fileBytes
	}
	if e.watch.Synced != nil {
		return true // another disk than this one counts
	}
	var st unix.Statfs_t
	err := unix.Statfs(e.dir, &st)
	return err != nil || osdisk.FreeSpace(&st) >= e.spareRoom
}

// reuse gives a spare file a new name, which must be free; false: there is none.
func (e *Engine) reuse(path string) (bool, error) {
	n := len(e.spares)
	if n == 0 {
		return false, nil
	}
	spare := e.spares[n-1]
	e.spares = e.spares[:n-1]
	var st unix.Stat_t
	if err := unix.Stat(spare, &st); err != nil || st.Nlink > 1 {
		return false, os.Remove(spare) // overwriting it would change a hard-linked backup
	}
	return true, os.Rename(spare, path)
}
