package simdisk

import (
	"errors"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
)

func TestBadSectorEndsWithItsContent(t *testing.T) {
	d := New()
	h, err := d.FS().Create("f")
	must(t, err)
	put(t, h, "text", 0)
	must(t, d.MakeUnreadable("f", 0))
	must(t, d.Replace("f", []byte("te")))
	if _, err := h.WriteAt([]byte("x"), 2); !errors.Is(err, disk.ErrUnreadable) {
		t.Errorf("a write into the bad sector returned %v", err)
	}
	must(t, d.Replace("f", nil))
	if d.MakeUnreadable("f", 0) == nil {
		t.Error("an empty file has a bad sector")
	}
	put(t, h, "text", 0)
}

func TestCrashUndoesAWriteBeyondTheEnd(t *testing.T) {
	d := New()
	h, err := d.FS().Create("f")
	must(t, err)
	must(t, d.FS().SyncDir("."))
	put(t, h, "text", 1000)
	d.Crash(CrashMode{Keep: KeepNone}, nil)
	if files := d.Files(); len(files) != 1 || files[0].Size != 0 {
		t.Errorf("after the crash, the disk has %v", files)
	}
}
