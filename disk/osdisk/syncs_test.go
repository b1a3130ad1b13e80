package osdisk

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
)

// TestSyncsTogether: whatever is synced at the same time is, each with its own
// result, and an error of syncfs, which may concern another program's file, fails none.
func TestSyncsTogether(t *testing.T) {
	fs, err := Open(filepath.Join(t.TempDir(), "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer fs.Close()
	fs.syncs.few = fewSyncs // as if so many were under way
	syncMany := func() (failed int) {
		errs := make([]error, 100)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() {
				f, err := os.CreateTemp(fs.Dir(), "f")
				if err != nil {
					errs[i] = err
					return
				}
				_, werr := f.Write([]byte("x"))
				errs[i] = errors.Join(werr, fs.syncs.sync(f), fs.SyncDir("."), f.Close())
			})
		}
		all.Wait()
		for _, err := range errs {
			if err != nil {
				failed++
			}
		}
		return failed
	}
	if n := syncMany(); n != 0 {
		t.Fatalf("%d syncs failed", n)
	}
	if fs.syncs.next != nil || fs.syncs.few != fewSyncs {
		t.Fatalf("left behind: %+v", fs.syncs.next)
	}
	if !canSyncAll {
		return
	}
	closed, err := os.Create(filepath.Join(t.TempDir(), "closed"))
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close()
	fs.syncs.dir = closed // the system's call fails
	if n := syncMany(); n != 0 {
		t.Fatalf("%d syncs failed, want none", n)
	}
}

// TestAnotherDiskIsSyncedByItself: a folder of the data folder may lead to another disk,
// of which a sync of this one's file system says nothing.
func TestAnotherDiskIsSyncedByItself(t *testing.T) {
	other, err := os.MkdirTemp("/dev/shm", "osdisk")
	if err != nil {
		t.Skip("there is no second file system here: ", err)
	}
	defer os.RemoveAll(other)
	fs, err := Open(filepath.Join(t.TempDir(), "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer fs.Close()
	if err := os.Symlink(other, filepath.Join(fs.Dir(), "segments")); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Create("segments/1")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if deviceOf(f.(*handle).file.File) == deviceOf(fs.lock) {
		t.Skip("there is one file system here")
	}
	fs.syncs.few = fewSyncs // many are under way, and this disk's syncfs never returns
	fs.syncs.turn.Lock()
	defer fs.syncs.turn.Unlock()
	if err := errors.Join(f.Sync(), fs.SyncDir("segments")); err != nil {
		t.Fatalf("the other disk was not asked: %v", err)
	}
}

// TestABadSectorIsSaid: nothing is at the beginning of a process's memory, of which the
// system says what it says of a sector that the disk cannot read.
func TestABadSectorIsSaid(t *testing.T) {
	f, err := os.Open("/proc/self/mem")
	if err != nil {
		t.Skip(err)
	}
	defer f.Close()
	if _, err = (&osFile{File: f}).ReadAt(make([]byte, 1), 0); !errors.Is(err, disk.ErrUnreadable) {
		t.Fatal(err)
	}
}
