package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/disk"
)

// Free disk space is measured more often the less there is: a disk that writes diskRate
// bytes per second would not reach the low threshold between two measurements.
const (
	minDiskPoll, maxDiskPoll = 50 * time.Millisecond, time.Second
	diskRate                 = 8 << 30
)

// DiskUsage describes the data directory's file system. SizeBytes is 0 if it is unknown.
type DiskUsage struct {
	FreeBytes, SizeBytes uint64

	lowBytes                 uint64 // of free space, below which publishes are refused
	usedInodes, usableInodes uint64
}

// Note reports how near the disk is to refusing publishes.
func (u *DiskUsage) Note(usage *capacity.Usage) {
	if u.SizeBytes > 0 {
		used, usable := int64(u.SizeBytes)-int64(u.FreeBytes), int64(u.SizeBytes)-int64(u.lowBytes)
		usage.Note(capacity.DiskBytes, "", used, max(usable, 1))
	}
	usage.Note(capacity.DiskInodes, "", int64(u.usedInodes), int64(u.usableInodes))
}

// DiskUsage returns the last measurement, or nil. It does not touch the disk, which may be stalled.
func (e *Engine) DiskUsage() *DiskUsage { return e.usage.Load() }

// WatchDisk tells the shard how much room there is, and sees whether the folder is.
func (e *Engine) WatchDisk(files disk.FS, freeLow uint64) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !e.Stopping() {
		free, err := files.Free()
		spare := min(free-min(free, freeLow), diskRate)
		timer.Reset(max(minDiskPoll, maxDiskPoll*time.Duration(spare)/diskRate))
		switch {
		case err == nil:
			usage := &DiskUsage{FreeBytes: free, lowBytes: freeLow}
			if sized, ok := files.(interface{ Size() (uint64, error) }); ok {
				usage.SizeBytes, _ = sized.Size()
			}
			if counted, ok := files.(interface{ Inodes() (used, usable uint64) }); ok {
				usage.usedInodes, usage.usableInodes = counted.Inodes()
			}
			e.usage.Store(usage)
			e.loop.event(core.DiskSpace{Free: free})
			e.loop.inspect(e.alive, func() {}) // the next measurement must follow the event
		case errors.Is(err, fs.ErrNotExist):
			// Open files would take writes for a while yet, and nothing of them would be
			// there after a restart: no copy that counts.
			e.Fail(fmt.Errorf("its data directory was removed or replaced: %w; restart the node to rebuild its replicas", err))
			return
		}
		select {
		case <-timer.C:
		case <-e.draining:
		case <-e.failed:
		}
	}
}
