package stall

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestGraceNeedsBulkTraffic(t *testing.T) {
	o := Overload{WindowBytes: 1 << 20, Tolerance: 75 * time.Millisecond}
	now := model.Mono(time.Hour)
	check := func(when string, want time.Duration) {
		t.Helper()
		if got := o.Grace(now); got != want {
			t.Errorf("%s: the grace is %v, want %v", when, got, want)
		}
	}
	o.CountTraffic(now, 1<<19)
	o.ObserveDelay(now, time.Second)
	check("after a delay with little traffic", 0)
	o.CountTraffic(now, 1<<19)
	check("at the start of a burst", busyGrace)
	o.ObserveDelay(now, time.Second)
	check("after a delay in the burst", Grace)
	now = now.Add(overloadMemory)
	check("afterward", 0)
}
