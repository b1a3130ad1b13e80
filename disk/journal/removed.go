package journal

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// checkExists follows a sync. An open file that was deleted accepts writes and syncs, none of
// which survive a restart.
func checkExists(path string) error {
	if _, err := os.Lstat(path); err != nil {
		return fmt.Errorf("a journal file was deleted while in use: %w", err)
	}
	return nil
}

// checkLinked is checkExists without a path lookup or an allocation while the file has a link.
func checkLinked(f *os.File) error {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink > 0 {
		return nil
	}
	return checkExists(f.Name())
}
