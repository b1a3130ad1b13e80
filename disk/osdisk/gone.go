package osdisk

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// goneFolder holds large files that were removed, until the disk has taken them back.
// Like lockFile it is hidden from ReadDir; mostly it is not there.
const goneFolder = "REMOVED"

// goneBytes is from which size on a file goes there: a file system may take a second for
// a gigabyte, and all that is written to the disk meanwhile is slow.
const goneBytes = 4 << 20

// Files are taken back piece by piece: where the file system tells the disk what is free
// (mount option discard), 64 MiB at once hold up others' syncs for 50 to 100 ms, 1 MiB for
// one or two. After each the disk is left to others for longTimes as long as it took; for
// briefTimes if more than fewFiles wait, or who writes a lot would leave ever more behind; not
// at all on a disk that fills.
const (
	goneStep   = 1 << 20
	longTimes  = 16
	briefTimes = 4
	fewFiles   = 32
)

// plentyBytes must be free for that: on a disk that fills, whoever removes a file needs its
// room now.
const plentyBytes = 1 << 30

// gone takes removed files back one after the other, with pauses, so that whoever
// removes a thousand of them waits for none and neither does what others write.
type gone struct {
	mu      sync.Mutex
	running bool
	closed  context.Context // ends at close
	end     context.CancelFunc
	last    int64 // name given
	work    sync.WaitGroup
	rest    func(time.Duration) bool // waits; false: the folder is being closed
	filling func() bool              // says that the disk's room is needed now
}

func newGone(filling func() bool) *gone {
	g := &gone{filling: filling}
	g.closed, g.end = context.WithCancel(context.Background())
	g.rest = func(d time.Duration) bool {
		select {
		case <-g.closed.Done():
			return false
		case <-time.After(d):
			return true
		}
	}
	return g
}

// IsOwn says whether a name in a data folder is this package's own.
func IsOwn(name string) bool { return name == lockFile || name == goneFolder }

// put takes a large file out of sight; false: it is to be removed like any other.
func (g *gone) put(dir, file string) bool {
	st, err := os.Lstat(file)
	if err != nil || !st.Mode().IsRegular() || st.Size() < goneBytes {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	to := filepath.Join(dir, goneFolder)
	if err := MkdirOwned(to, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return false
	}
	g.last = max(g.last+1, time.Now().UnixNano()) // others may be left of an earlier run
	if err := os.Rename(file, filepath.Join(to, strconv.FormatInt(g.last, 10))); err != nil {
		return false
	}
	g.begin(to)
	return true
}

// begin has the files taken back that are there. Under mu.
func (g *gone) begin(dir string) {
	if !g.running && g.closed.Err() == nil { // else the next start goes on
		g.running = true
		g.work.Go(func() { g.run(dir) })
	}
}

func (g *gone) run(dir string) {
	for more := true; more; {
		g.mu.Lock()
		files, err := os.ReadDir(dir)
		if more = err == nil && len(files) > 0; !more {
			_ = os.Remove(dir)
			g.running = false
		}
		g.mu.Unlock()
		for i, f := range files {
			if !g.takeBack(filepath.Join(dir, f.Name()), len(files)-i) {
				g.mu.Lock()
				g.running = false // the next removal, or start, tries again
				g.mu.Unlock()
				return
			}
		}
	}
}

// takeBack removes one of so many files for good; false: the next removal, or start, goes on.
func (g *gone) takeBack(file string, files int) bool {
	times := time.Duration(longTimes)
	switch {
	case g.filling():
		times = 0
	case files > fewFiles:
		times = briefTimes
	}
	if times > 0 && !g.shrink(file, times) {
		return false
	}
	began := time.Now()
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return g.rest(times * time.Since(began))
}

// shrink takes a file's content away, unless somebody still reads it: who has a file open
// holds a lock of it, see fileCache, and keeps all of it until it is closed.
func (g *gone) shrink(file string, times time.Duration) bool {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return true
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil || unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return true
	}
	for size := st.Size(); size > goneStep && unshared(f); {
		began := time.Now()
		size -= goneStep
		if f.Truncate(size) != nil {
			return true
		}
		if !g.rest(times * time.Since(began)) {
			return false
		}
	}
	return true
}

// unshared reports whether f is the only way to reach the file's content. Truncating a file
// that has another hard link, or that another program has open, would damage a backup.
func unshared(f *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink == 1 && !openElsewhere(f)
}

// close ends the work after the file at hand; the next start goes on.
func (g *gone) close() {
	g.mu.Lock()
	g.end()
	g.mu.Unlock()
	g.work.Wait()
}

// TakeBack goes on with what an earlier run had removed and the disk had not taken back.
func (f *FS) TakeBack() {
	f.gone.mu.Lock()
	defer f.gone.mu.Unlock()
	if dir := filepath.Join(f.dir, goneFolder); !f.readOnly {
		if _, err := os.Stat(dir); err == nil {
			f.gone.begin(dir)
		}
	}
}
