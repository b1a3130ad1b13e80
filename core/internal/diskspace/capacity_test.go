package diskspace

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestCapacityIgnoresTemporaryLosses(t *testing.T) {
	var c Capacity
	var now model.Mono
	for _, step := range []struct {
		name          string
		lasts         time.Duration
		stored, spare uint64
		want          uint64
	}{
		{"the first measurement", time.Second, 400, 600, 1000},
		{"replicas grow", time.Hour, 700, 300, 1000},
		{"a replica awaits deletion", time.Minute, 400, 300, 1000},
		{"it is deleted", time.Hour, 400, 600, 1000},
		{"a job's first run", time.Hour, 400, 100, 500},
		{"its files are deleted", 10 * time.Second, 400, 600, 1000},
		{"its second run", 90 * time.Minute, 400, 100, 1000},
		{"its files stay", time.Hour, 400, 100, 500},
		{"they are deleted", 10 * time.Second, 400, 600, 1000},
		{"a run fills the disk", 2 * time.Minute, 400, 0, 400},
		{"the disk is enlarged", 9 * 24 * time.Hour, 400, 1600, 2000},
		{"a loss long after the last run", 2 * time.Minute, 400, 1000, 1400},
	} {
		for end := now.Add(step.lasts); now < end; now = now.Add(10 * time.Second) {
			c.Measure(now, step.stored, step.spare)
		}
		if c.Bytes() != step.want {
			t.Fatalf("%s: the capacity is %d, want %d", step.name, c.Bytes(), step.want)
		}
	}
}
