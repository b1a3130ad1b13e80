package journal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAWriteIsSyncedWithoutRWFDSYNC(t *testing.T) {
	for _, refusal := range []error{unix.EOPNOTSUPP, unix.ENOSYS} {
		refuse := func(int, []byte, int64, int) (int, error) { return -1, refusal }
		write := func(path string) error {
			f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			return writeWith(refuse, f, []byte("entry"), 1, true)
		}
		path := filepath.Join(t.TempDir(), "journal")
		if err := write(path); err != nil {
			t.Fatalf("after %v: %v", refusal, err)
		}
		if got, err := os.ReadFile(path); string(got) != "\x00entry" {
			t.Errorf("after %v, the file has %q: %v", refusal, got, err)
		}
		// The null device takes the write and refuses the sync, which shows that there is one.
		if failure, ok := errors.AsType[*os.SyscallError](write(os.DevNull)); !ok || failure.Syscall != "fdatasync" {
			t.Errorf("after %v, the write was not synced", refusal)
		}
	}
}
