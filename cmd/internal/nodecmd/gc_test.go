package nodecmd

import "testing"

func TestGCPercentFollowsTheScannedHeap(t *testing.T) {
	for _, c := range []struct {
		name             string
		liveMiB, scanMiB uint64
		want             int
	}{
		{"before the first collection", 0, 0, 400},
		{"idle node", 10, 1, 400},
		{"replay", 180, 3, 100},
		{"large cache", 8192, 10, 50},
		{"many partitions", 300, 40, 400},
	} {
		if got := gcPercent(c.liveMiB<<20, c.scanMiB<<20); got != c.want {
			t.Errorf("%s: GOGC is %d, want %d", c.name, got, c.want)
		}
	}
}
