package journal

import "os"

// writeThenSync is writeAt for systems that cannot write and sync in one call.
func writeThenSync(f *os.File, p []byte, at int64, sync bool) error {
	if _, err := f.WriteAt(p, at); err != nil || !sync {
		return err
	}
	return syncData(f)
}
