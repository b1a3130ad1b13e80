package live

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
)

// goneDisk is a data folder that somebody removes.
type goneDisk struct {
	disk.FS
	gone atomic.Bool
}

func (d *goneDisk) Free() (uint64, error) {
	if d.gone.Load() {
		return 0, &fs.PathError{Op: "statfs", Path: "data", Err: fs.ErrNotExist}
	}
	return 1 << 40, nil
}

func TestANodeWithoutItsFolderStops(t *testing.T) {
	d := &goneDisk{}
	n := startFakeWith(t, &fakeHost{}, Config{Peers: testPeers, FS: d})
	d.gone.Store(true)
	select {
	case <-n.Failed():
	case <-t.Context().Done():
		t.Fatal("the node goes on")
	}
	if err := n.Failure(); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("it says %v", err)
	}
}
