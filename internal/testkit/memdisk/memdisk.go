// Package memdisk adapts the simulator's disk to a real node: it makes the disk safe for
// concurrent use, and lets the journal's fsyncs take virtual time or stall.
package memdisk

import (
	"io/fs"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// freeBytes is the free space that a disk always reports.
const freeBytes = 1 << 40

// syncTime is the window in which a crash finds journal writes that are not yet durable.
const syncTime = time.Millisecond

// Disk is one node's disk.
type Disk struct {
	mu      sync.Mutex
	resumed sync.Cond
	disk    *simdisk.Disk
	random  *rand.Rand
	stalled bool
}

// New returns an empty disk. random decides what its crashes lose.
func New(random *rand.Rand) *Disk {
	d := &Disk{disk: simdisk.New(), random: random}
	d.resumed.L = &d.mu
	return d
}

// lock acquires the mutex and returns it, for use as defer d.lock().Unlock().
func (d *Disk) lock() *sync.Mutex {
	d.mu.Lock()
	return &d.mu
}

// Open returns the data directory and the journal. Both work until the next crash.
func (d *Disk) Open() (disk.FS, record.Engine) {
	defer d.lock().Unlock()
	return fileSystem{d, d.disk.FS(), false}, simdisk.NewEngine(fileSystem{d, d.disk.FS(), true}, "journal")
}

// Crash loses a random part of the data that was not fsynced, and ends a stall.
func (d *Disk) Crash() {
	defer d.Stall(false)
	defer d.lock().Unlock()
	d.disk.Crash(simdisk.CrashMode{Keep: simdisk.KeepSome}, d.random)
}

// Files lists all files.
func (d *Disk) Files() []simdisk.Stat {
	defer d.lock().Unlock()
	return d.disk.Files()
}

// Stall blocks or unblocks the journal's fsyncs.
func (d *Disk) Stall(stalled bool) {
	defer d.lock().Unlock()
	d.stalled = stalled
	d.resumed.Broadcast()
}

type fileSystem struct {
	d       *Disk
	inner   disk.FS
	journal bool
}

func (f fileSystem) open(open func(string) (disk.File, error), name string) (disk.File, error) {
	defer f.d.lock().Unlock()
	inner, err := open(name)
	if err != nil {
		return nil, err
	}
	if name == "RESERVE" {
		inner = reserve{inner}
	}
	return file{f.d, inner, f.journal}, nil
}

func (f fileSystem) Create(name string) (disk.File, error) { return f.open(f.inner.Create, name) }
func (f fileSystem) Open(name string) (disk.File, error)   { return f.open(f.inner.Open, name) }
func (f fileSystem) Free() (uint64, error)                 { return freeBytes, nil }

func (f fileSystem) Remove(name string) error {
	defer f.d.lock().Unlock()
	return f.inner.Remove(name)
}

func (f fileSystem) Rename(from, to string) error {
	defer f.d.lock().Unlock()
	return f.inner.Rename(from, to)
}

func (f fileSystem) MkdirAll(dir string) error {
	defer f.d.lock().Unlock()
	return f.inner.MkdirAll(dir)
}

func (f fileSystem) ReadDir(dir string) ([]fs.FileInfo, error) {
	defer f.d.lock().Unlock()
	return f.inner.ReadDir(dir)
}

func (f fileSystem) SyncDir(dir string) error {
	defer f.d.lock().Unlock()
	return f.inner.SyncDir(dir)
}

// reserve is the file in which a node sets space aside for a full disk. It is never read,
// so dropping its content saves 16 MiB per node.
type reserve struct{ disk.File }

func (reserve) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

type file struct {
	d       *Disk
	inner   disk.File
	journal bool
}

// Sync waits only for the journal. Other files may be synced under a mutex, and a
// goroutine that is blocked on a mutex stops the virtual clock.
func (f file) Sync() error {
	if f.journal {
		time.Sleep(syncTime)
	}
	defer f.d.lock().Unlock()
	for f.journal && f.d.stalled {
		f.d.resumed.Wait()
	}
	return f.inner.Sync()
}

func (f file) ReadAt(p []byte, offset int64) (int, error) {
	defer f.d.lock().Unlock()
	return f.inner.ReadAt(p, offset)
}

func (f file) WriteAt(p []byte, offset int64) (int, error) {
	defer f.d.lock().Unlock()
	return f.inner.WriteAt(p, offset)
}

func (f file) Truncate(size int64) error {
	defer f.d.lock().Unlock()
	return f.inner.Truncate(size)
}

func (f file) Size() (int64, error) {
	defer f.d.lock().Unlock()
	return f.inner.Size()
}

func (f file) Close() error {
	defer f.d.lock().Unlock()
	return f.inner.Close()
}
