//go:build !linux

package osdisk

import "golang.org/x/sys/unix"

// blockBytes returns the unit of the counts.
func blockBytes(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }
