package osdisk

import "golang.org/x/sys/unix"

// The code in space*.go converts the block counts of statfs to bytes.

// FreeSpace returns the bytes that an ordinary user may still write.
func FreeSpace(st *unix.Statfs_t) uint64 { return st.Bavail * blockBytes(st) }

// totalSpace returns the capacity, without the blocks that only root may use.
func totalSpace(st *unix.Statfs_t) uint64 { return (st.Blocks - st.Bfree + st.Bavail) * blockBytes(st) }
