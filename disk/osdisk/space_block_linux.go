package osdisk

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes returns the unit of the counts. On Linux, Bsize is only the preferred size of a transfer.
func blockBytes(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
