package simdisk_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func oldFile(size int64) []simdisk.Stat { return []simdisk.Stat{{Name: "old", Size: size}} }

func TestPowerLossCanKeepOnlyTheLatestCall(t *testing.T) {
	for op, c := range map[string]struct {
		call func(disk.FS, disk.File) error
		want []simdisk.Stat
	}{
		"remove":   {func(f disk.FS, _ disk.File) error { return f.Remove("old") }, nil},
		"rename":   {func(f disk.FS, _ disk.File) error { return f.Rename("new", "old") }, oldFile(0)},
		"truncate": {func(_ disk.FS, old disk.File) error { return old.Truncate(1) }, oldFile(1)},
	} {
		d := simdisk.New()
		fs := d.FS()
		old, _ := fs.Create("old")
		_, err := old.WriteAt([]byte("synced"), 0)
		err = errors.Join(err, old.Sync(), fs.SyncDir("."))
		unsynced, _ := fs.Create("new")
		_, writeErr := unsynced.WriteAt([]byte("not synced"), 0)

		calls := 0
		d.OnDiscard(func(change simdisk.Discard) {
			calls++
			live, none := d.Files(), simdisk.CrashMode{Keep: simdisk.KeepNone}
			if got := d.AfterPowerLoss(none, &change, nil).Files(); change.Op != op || !slices.Equal(got, c.want) {
				t.Errorf("%s: keeping only the %s leaves %v", op, change.Op, got)
			}
			if got := d.AfterPowerLoss(none, nil, nil).Files(); !slices.Equal(got, oldFile(6)) {
				t.Errorf("%s: keeping nothing leaves %v", op, got)
			}
			if !slices.Equal(d.Files(), live) {
				t.Errorf("%s: the original changed to %v", op, d.Files())
			}
		})
		if err := errors.Join(err, writeErr, c.call(fs, old)); err != nil || calls != 1 {
			t.Errorf("%s: %d calls, %v", op, calls, err)
		}
	}
}

func TestEarlierCreateDoesNotUndoAKeptRemove(t *testing.T) {
	d := simdisk.New()
	d.OnDiscard(func(change simdisk.Discard) {
		for seed := range uint64(20) {
			copied := d.AfterPowerLoss(simdisk.CrashMode{Keep: simdisk.KeepSome}, &change, rand.New(rand.NewPCG(seed, 0)))
			if files := copied.Files(); len(files) > 0 {
				t.Fatalf("seed %d leaves %v", seed, files)
			}
		}
	})
	_, err := d.FS().Create("file")
	if err := errors.Join(err, d.FS().Remove("file")); err != nil {
		t.Fatal(err)
	}
}
