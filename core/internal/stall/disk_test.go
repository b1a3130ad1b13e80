package stall

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestOnlyASlowBulkWriteExtendsThePatience(t *testing.T) {
	for _, c := range []struct {
		slow, bulk bool
		want       time.Duration
	}{{false, true, 2 * time.Second}, {true, false, 2 * time.Second}, {true, true, 10 * time.Second}} {
		d, now := Disk{At: model.Never}, model.Mono(1)
		d.Begin(now)
		if c.slow {
			now = d.At
			d.Look(now, 1, 0)
		}
		d.Progress(now, c.bulk)
		for !d.Hangs {
			d.Look(d.At, 1, 0)
		}
		if d.Stalled() != c.want {
			t.Errorf("%+v: the disk counts as stalled after %v", c, d.Stalled())
		}
	}
}
