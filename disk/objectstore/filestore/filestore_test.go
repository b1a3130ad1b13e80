package filestore

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) *Store {
	s, err := Open(t.TempDir()+"/objects", 2)
	must(t, err)
	return s
}

func put(s *Store, key string) error { return s.Put(key, strings.NewReader("data"), 4) }

func TestFsyncOrder(t *testing.T) {
	s := newStore(t)
	var synced []string
	s.fsync = func(f *os.File) error {
		name, _, _ := strings.Cut(strings.TrimPrefix(f.Name(), s.root), "uploads")
		_, err := os.Stat(s.path("a/b/c"))
		synced = append(synced, fmt.Sprint(name, ":", err == nil))
		return nil
	}
	must(t, put(s, "a/b/c"))
	must(t, s.Delete("a/b/c"))
	if want := []string{"/.:false", "/a/b:true", "/a:true", ":true", ":false"}; !slices.Equal(synced, want) {
		t.Errorf("fsyncs and the object's visibility: %q, want %q", synced, want)
	}
	s.fsync = func(*os.File) error { return errors.New("I/O error") }
	err := put(s, "a")
	if found, _ := s.List("", "", 1); err == nil || len(found) > 0 {
		t.Errorf("after a failed fsync: %v, %v", found, err)
	}
}

func TestMissingRootIsNotDataLoss(t *testing.T) {
	s := newStore(t)
	must(t, os.Remove(s.root))
	_, getErr := s.Get("a/b", 0, make([]byte, 1))
	_, listErr := s.List("a/", "", 1)
	for i, err := range []error{getErr, listErr, put(s, "a/b"), s.Delete("a/b")} {
		if !errors.Is(err, objectstore.ErrConfig) || errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestAbandonedUploadsAreRemoved(t *testing.T) {
	s := newStore(t)
	for name, age := range map[string]time.Duration{"/old": 2 * staleAfter, "/running": 0} {
		must(t, s.write(uploadDir+name, strings.NewReader(""), 0))
		must(t, os.Chtimes(s.path(uploadDir+name), time.Time{}, time.Now().Add(-age)))
	}
	must(t, put(s, "a"))
	if left, _ := os.ReadDir(s.path(uploadDir)); len(left) != 1 || left[0].Name() != "running" {
		t.Errorf("temporary files: %v", left)
	}
}

func TestDescriptorLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, release, done := newStore(t), make(chan struct{}), make(chan error)
		s.fsync = func(*os.File) error { <-release; return nil }
		for i := range 10 {
			go func() { done <- put(s, fmt.Sprint(i)) }()
		}
		synctest.Wait()
		if open, _ := os.ReadDir(s.path(uploadDir)); len(open) != 2 {
			t.Errorf("%d files are open, want 2", len(open))
		}
		close(release)
		for range 10 {
			must(t, <-done)
		}
	})
}
