package osdisk

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// awaitGone waits until the disk has taken everything back.
func awaitGone(t *testing.T, dir string) {
	t.Helper()
	for t.Context().Err() == nil {
		if _, err := os.Stat(filepath.Join(dir, goneFolder)); errors.Is(err, fs.ErrNotExist) {
			return
		}
	}
	t.Fatal("what was removed is still there")
}

// The lanes that write segments remove them, too: all partitions of a node would wait.
func TestNobodyWaitsForTheDiskToTakeLargeFilesBack(t *testing.T) {
	dir := t.TempDir()
	f, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.MkdirAll("segments/7"); err != nil {
		t.Fatal(err)
	}
	f.gone.running = true // a disk that takes its time with what came before
	for _, name := range []string{"segments/7/a", "segments/7/b"} {
		file, err := f.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(file.Truncate(goneBytes), file.Close(), f.Remove(name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Remove("segments/7"), f.Remove("segments"), f.SyncDir(".")); err != nil {
		t.Fatal(err)
	}
	if there, err := f.ReadDir("."); err != nil || len(there) != 0 {
		t.Fatalf("%v %v", there, err)
	}
	if left, err := os.ReadDir(filepath.Join(dir, goneFolder)); err != nil || len(left) != 2 {
		t.Fatalf("the disk was waited for: %v %v", left, err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	// The next start goes on.
	if f, err = Open(dir); err != nil {
		t.Fatal(err)
	}
	f.TakeBack()
	awaitGone(t, dir)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if there, err := os.ReadDir(dir); err != nil || len(there) != 1 || !strings.Contains(there[0].Name(), lockFile) {
		t.Fatalf("%v %v", there, err)
	}
}

// What a node held back for a full disk is of use only if it is free at once.
func TestAFullDiskHasItsRoomAtOnce(t *testing.T) {
	f, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f.plenty = math.MaxUint64
	f.gone.running = true // a disk that takes its time with what came before
	file, err := f.Create("RESERVE")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(file.Truncate(goneBytes), file.Close(), f.Remove("RESERVE")); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(f.dir, goneFolder)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it waits for the disk: %v", err)
	}
	if err := f.lock.Close(); err != nil {
		t.Fatal(err)
	}
}

// A file system may tell the disk of each block that it takes back, and others' syncs wait.
// Who still reads a file must not notice.
func TestFilesAreTakenBackInPiecesUnlessTheyAreRead(t *testing.T) {
	for _, read := range []bool{false, true} {
		f, err := Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		file, err := f.Create("a")
		if err != nil {
			t.Fatal(err)
		}
		const size = 8 << 20
		if err := file.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if !read {
			if err := file.Close(); err != nil {
				t.Fatal(err)
			}
		}
		left, most, rests := int64(size), int64(0), 0
		f.gone.rest = func(time.Duration) bool {
			now := int64(0)
			if all, err := filepath.Glob(filepath.Join(f.dir, goneFolder, "*")); err == nil && len(all) == 1 {
				if st, err := os.Stat(all[0]); err == nil {
					now = st.Size()
				}
			}
			most, left, rests = max(most, left-now), now, rests+1
			return true
		}
		if err := f.Remove("a"); err != nil {
			t.Fatal(err)
		}
		f.gone.work.Wait()
		if !read && most > goneStep {
			t.Errorf("%d bytes taken back at once", most)
		}
		if read {
			if n, err := file.ReadAt(make([]byte, 1), size-1); n != 1 || rests != 1 {
				t.Errorf("the file shrank under its reader: %v, %d pieces", err, rests)
			}
			_ = file.Close()
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
