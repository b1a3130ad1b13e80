package osdisk

import (
	"os"
	"testing"
)

// Files in /proc reject fsync, while syncfs on /proc does nothing and succeeds, as it can on FUSE.
func TestASuccessfulSyncfsDoesNotReplaceFsync(t *testing.T) {
	f, err := os.Open("/proc/self/status")
	noError(t, err)
	s := newSyncs(f)
	s.few = fewSyncs
	if s.sync(f) == nil {
		t.Error("a file that cannot be fsynced was reported durable")
	}
	noError(t, f.Close())
}
