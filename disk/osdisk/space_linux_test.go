package osdisk

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestCountsAreInFragments(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{
		"a bind mount of Docker Desktop": {Bsize: 1 << 20, Frsize: 4096},
		"no fragment size":               {Bsize: 4096},
	} {
		st.Blocks, st.Bfree, st.Bavail = 100, 30, 20
		if free, size := FreeSpace(&st), totalSpace(&st); free != 20*4096 || size != 90*4096 {
			t.Errorf("%s: %d of %d bytes are free", name, free, size)
		}
	}
}
