package osdisk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestFreeFailsOnceTheDirectoryIsGone(t *testing.T) {
	for name, remove := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"emptied": func(dir string) error { return os.Remove(filepath.Join(dir, lockFile)) },
		"replaced": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := Open(filepath.Join(t.TempDir(), "data"))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			if _, err := f.Free(); err != nil {
				t.Fatal(err)
			}
			if err := remove(f.Dir()); err != nil {
				t.Fatal(err)
			}
			if _, err := f.Free(); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestLowOnInodes(t *testing.T) {
	type reading struct {
		total, free uint64
		low         bool
	}
	for name, readings := range map[string][]reading{
		"no inodes":        {{0, 0, false}},
		"never a free one": {{5000, 0, false}},
		"small":            {{100, 32, false}, {100, 31, true}, {100, 0, true}, {100, 90, false}},
		"a twentieth":      {{20_000, 1000, false}, {20_000, 999, true}},
		"large":            {{1 << 30, maxSpareInodes, false}},
	} {
		var f FS
		for _, r := range readings {
			if f.lowOnInodes(r.total, r.free) != r.low {
				t.Errorf("%s: wrong for %+v", name, r)
			}
		}
	}
}
