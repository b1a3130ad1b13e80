package osdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
)

func createWith(t testing.TB, f *FS, name, content string) disk.File {
	t.Helper()
	file, err := f.Create(name)
	noError(t, err)
	t.Cleanup(func() { _ = file.Close() })
	_, err = file.WriteAt([]byte(content), 0)
	noError(t, err)
	return file
}

func checkContent(file disk.File, want string) error {
	got := make([]byte, len(want))
	if _, err := file.ReadAt(got, 0); err != nil || string(got) == want {
		return err
	}
	return fmt.Errorf("read %q, want %q", got, want)
}

// evictAll evicts every descriptor that can be evicted, by occupying the whole cache.
func evictAll(t *testing.T, f *FS) {
	for range f.FileStats().Limit {
		h := &handle{cache: f.files, path: f.dir}
		noError(t, h.acquire())
		defer h.release(false)
		noError(t, h.Close())
	}
}

func TestManyFilesShareFewDescriptors(t *testing.T) {
	f := openTemp(t)
	f.SetMaxOpenFiles(8)
	var workers sync.WaitGroup
	for i := range 60 {
		file := createWith(t, f, fmt.Sprint(i), "")
		workers.Go(func() {
			for round := range 3 {
				content := fmt.Sprint(i, "/", round)
				_, err := file.WriteAt([]byte(content), 0)
				if round == 1 {
					err = errors.Join(err, file.Sync(), f.SyncDir("."))
				}
				if err := errors.Join(err, checkContent(file, content)); err != nil {
					t.Error(err)
				}
				if stats := f.FileStats(); stats.Open > stats.Limit {
					t.Errorf("%+v", stats)
				}
			}
		})
	}
	workers.Wait()
	if stats := f.FileStats(); stats.Evictions < 60-8 {
		t.Errorf("%+v", stats)
	}
}

func TestEvictedFilesSurviveRenameAndRemove(t *testing.T) {
	f := openTemp(t)
	f.SetMaxOpenFiles(minOpenFiles)
	noError(t, f.MkdirAll("dir"))
	files := map[string]disk.File{}
	for _, name := range []string{"renamed", "replaced", "removed", "kept", "dir/moved"} {
		files[name] = createWith(t, f, name, name)
	}
	evictAll(t, f)
	noError(t, errors.Join(f.Rename("renamed", "replaced"), f.Remove("removed"), f.Rename("dir", "other")))
	if f.Rename("kept", "missing/kept") == nil {
		t.Fatal("renamed a file into a missing directory")
	}
	files["new file 1"] = createWith(t, f, "renamed", "new file 1")
	files["new file 2"] = createWith(t, f, "removed", "new file 2")
	evictAll(t, f)
	for content, file := range files {
		noError(t, errors.Join(checkContent(file, content), file.Close()))
		if err := checkContent(file, content); !errors.Is(err, fs.ErrClosed) {
			t.Errorf("reading a closed file: %v", err)
		}
	}
	if c := f.files; c.used != 0 || c.unlinked != 0 || len(c.byPath) != 0 {
		t.Errorf("leaked %d descriptors (%d of removed files) and %d paths", c.used, c.unlinked, len(c.byPath))
	}
}

func TestSyncReportsAnFsyncErrorFromBeforeEviction(t *testing.T) {
	f := openTemp(t)
	f.SetMaxOpenFiles(minOpenFiles)
	file := createWith(t, f, "a", "data")
	noError(t, file.(*handle).file.Close()) // fsync fails on this descriptor only
	evictAll(t, f)
	noError(t, checkContent(file, "data"))
	if file.Sync() == nil {
		t.Error("Sync succeeded")
	}
}

// BenchmarkCheckpoint appends to 1,000 files and syncs them concurrently.
func BenchmarkCheckpoint(b *testing.B) {
	for _, limit := range []int{4000, 300} {
		b.Run(fmt.Sprint("descriptors=", limit), func(b *testing.B) {
			f := openTemp(b)
			f.SetMaxOpenFiles(limit)
			files := make([]disk.File, 1000)
			for i := range files {
				files[i] = createWith(b, f, fmt.Sprint(i), "")
			}
			data, errs := make([]byte, 4096), make([]error, len(files))
			for at := int64(0); b.Loop(); at += int64(len(data)) {
				for _, file := range files {
					_, err := file.WriteAt(data, at)
					noError(b, err)
				}
				var syncs sync.WaitGroup
				for i, file := range files {
					syncs.Go(func() { errs[i] = file.Sync() })
				}
				syncs.Wait()
				noError(b, errors.Join(errs...))
			}
		})
	}
}
