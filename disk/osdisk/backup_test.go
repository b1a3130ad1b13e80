package osdisk

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openTemp(t testing.TB) *FS {
	t.Helper()
	f, err := Open(t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	return f
}

// deleteLargeFile creates a large file, calls backup with its path, and waits for its paced deletion.
func deleteLargeFile(t *testing.T, backup func(path string)) {
	f := openTemp(t)
	f.plenty = 0
	file, err := f.Create("segment")
	noError(t, err)
	noError(t, errors.Join(file.Truncate(goneBytes), file.Close()))
	backup(filepath.Join(f.dir, "segment"))
	noError(t, f.Remove("segment"))
	f.gone.work.Wait()
}

func TestDeletionLeavesHardLinksIntact(t *testing.T) {
	link := filepath.Join(t.TempDir(), "backup")
	deleteLargeFile(t, func(path string) { noError(t, os.Link(path, link)) })
	st, err := os.Stat(link)
	noError(t, err)
	if st.Size() != goneBytes {
		t.Errorf("the backup shrank from %d to %d bytes", goneBytes, st.Size())
	}
}

// Programs such as tar and rsync read a file without locking it.
func TestDeletionLeavesAFileIntactForOtherReaders(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs file leases")
	}
	var reader *os.File
	deleteLargeFile(t, func(path string) {
		var err error
		reader, err = os.Open(path)
		noError(t, err)
	})
	_, err := reader.ReadAt(make([]byte, 1), goneBytes-1)
	noError(t, errors.Join(err, reader.Close()))
}
