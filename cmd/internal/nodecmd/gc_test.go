package nodecmd

import "testing"

func TestGCPercentFollowsTheScannedHeap(t *testing.T) {
	for _, c := range []struct {
		name                      string
		liveMiB, scanMiB, rateMiB uint64
		want                      int
	}{
		{"before the first collection", 0, 0, 500, 400},
		{"busy small node", 10, 1, 500, 400},
		{"small messages", 20, 8, 8, 400},
		{"idle partitions", 100, 80, 4, 100},
		{"replay", 180, 3, 500, 100},
		{"large cache", 8192, 10, 500, 50},
		{"many partitions", 300, 40, 500, 400},
	} {
		if got := gcPercent(c.liveMiB<<20, c.scanMiB<<20, c.rateMiB<<20); got != c.want {
			t.Errorf("%s: GOGC is %d, want %d", c.name, got, c.want)
		}
	}
}
