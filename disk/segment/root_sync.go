package segment

import (
	"fmt"
	"sync"

	"github.com/tapedeck/tapedeck/disk"
)

// GuardRootSync returns a file system on which every sync of the top directory fails after the first that has failed.
// A file system can drop the changes that it could not write, and report success afterwards. Stores sync that
// directory beside its other users, so a checkpoint could otherwise replace the last one by files that may be lost.
func GuardRootSync(f disk.FS) disk.FS { return &rootSyncGuard{FS: f} }

type rootSyncGuard struct {
	disk.FS
	mu     sync.Mutex // held during the sync, because only one of two concurrent syncs may get the error
	failed error
}

// SyncDir implements disk.FS.
func (g *rootSyncGuard) SyncDir(dir string) error {
	if dir != "." {
		return g.FS.SyncDir(dir)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed != nil {
		// The cause is not wrapped: a retry, as after a lack of space, cannot help.
		return fmt.Errorf("an earlier sync of the data directory has failed: %s", g.failed.Error())
	}
	g.failed = g.FS.SyncDir(dir)
	return g.failed
}
