package osdisk_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tapedeck/tapedeck/disk/osdisk"
)

const serviceUser = 12345

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serviceDirectory(t *testing.T) string {
	dir := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(dir, serviceUser, serviceUser) != nil {
		t.Skip("the test needs root")
	}
	return dir
}

func ownerOf(t *testing.T, name string) [2]uint32 {
	info, err := os.Stat(name)
	must(t, err)
	stat := info.Sys().(*syscall.Stat_t)
	return [2]uint32{stat.Uid, stat.Gid}
}

func TestNewEntriesBelongToTheDirectorysOwner(t *testing.T) {
	dir := serviceDirectory(t)
	for range 2 {
		must(t, osdisk.MkdirAllOwned(filepath.Join(dir, "a", "b"), 0o750))
		file, err := osdisk.OpenOwned(filepath.Join(dir, "a", "b", "file"), os.O_RDWR|os.O_CREATE, 0o640)
		must(t, err)
		must(t, file.Close())
	}
	must(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if got := ownerOf(t, name); got != [2]uint32{serviceUser, serviceUser} {
			t.Errorf("%s belongs to %v", name, got)
		}
		return err
	}))
}

func TestAnExistingFileKeepsItsOwner(t *testing.T) {
	link, target := filepath.Join(serviceDirectory(t), "LOCK"), filepath.Join(t.TempDir(), "other")
	must(t, os.WriteFile(target, nil, 0o600))
	must(t, os.Symlink(target, link))
	file, err := osdisk.OpenOwned(link, os.O_RDWR|os.O_CREATE, 0o640)
	must(t, err)
	must(t, file.Close())
	if got := ownerOf(t, target); got[0] != 0 {
		t.Errorf("the link's target belongs to %v", got)
	}
}
