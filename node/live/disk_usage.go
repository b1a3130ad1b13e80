package live

import (
	"sync/atomic"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/disk"
)

// diskUsage is the last measurement of the data directory's file system. Requests read it
// instead of the disk, which may be stalled.
type diskUsage struct {
	last atomic.Pointer[tapedeckv1.DiskUsage]
}

func (u *diskUsage) record(fs disk.FS, free uint64) {
	usage := &tapedeckv1.DiskUsage{FreeBytes: free}
	if sized, ok := fs.(interface{ Size() (uint64, error) }); ok {
		usage.SizeBytes, _ = sized.Size() // 0 means unknown
	}
	u.last.Store(usage)
}
