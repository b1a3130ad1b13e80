//go:build !linux

package journal

import "os"

// syncData makes a file's bytes and its length durable.
func syncData(f *os.File) error { return f.Sync() }

// writeAt writes, and makes durable what it writes if sync says so.
func writeAt(f *os.File, p []byte, at int64, sync bool) error { return writeThenSync(f, p, at, sync) }

// pastCache says that writes go through the system's cache.
func pastCache(*os.File, bool) bool { return false }
