// Package space converts the block counts of statfs to bytes.
package space

import "golang.org/x/sys/unix"

// Free returns the bytes that an ordinary user may still write.
func Free(st *unix.Statfs_t) uint64 { return st.Bavail * blockBytes(st) }

// Size returns the capacity, without the blocks that only root may use.
func Size(st *unix.Statfs_t) uint64 { return (st.Blocks - st.Bfree + st.Bavail) * blockBytes(st) }
