//go:build !linux

package osdisk

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeBack leaves it to the system when it writes.
func writeBack(*os.File, int64, int64) {}

const canSyncAll = false

// unclean is Linux's own; elsewhere it is one of the others.
const unclean = unix.EBADMSG

func deviceOf(*os.File) uint64 { return 0 }

func syncAll(*os.File) {}

func openElsewhere(*os.File) bool { return false }
