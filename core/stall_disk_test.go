package core

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const busyBytes = 8 << 20

// stall lets a sync take a time, and returns when it ends, or when the disk counts as stalled.
func stall(d *diskStall, now model.Mono, length time.Duration) model.Mono {
	end := now.Add(length)
	d.At = model.Never
	d.Begin(now)
	for d.At <= end {
		if at := d.At; d.Look(at, 1, 0) {
			return at
		}
	}
	return end
}

func TestOnlyASlowSyncUnderHeavyLoadExtendsThePatience(t *testing.T) {
	for _, c := range []struct {
		bytes      int
		slow, want time.Duration
	}{
		{busyBytes, 0, 2 * time.Second},
		{70_000, time.Second, 2 * time.Second},
		{busyBytes, time.Second, 10 * time.Second},
	} {
		d, now := diskStall{BusyBytes: busyBytes}, model.Mono(1)
		d.Progress(now, c.bytes)
		now = stall(&d, now, c.slow)
		d.Progress(now, c.bytes)
		stall(&d, now, time.Minute)
		if d.Stalled() != c.want {
			t.Errorf("%+v: the disk counts as stalled after %v", c, d.Stalled())
		}
	}
}

func TestRepeatedStallsDoNotRenewThePatience(t *testing.T) {
	d, now := diskStall{BusyBytes: busyBytes}, model.Mono(1)
	d.Progress(now, busyBytes)
	now = stall(&d, now, time.Second)
	for !d.Hangs && now < model.Mono(time.Minute) {
		d.Progress(now, 2*busyBytes) // all that has queued up
		now = stall(&d, now, 8*time.Second)
	}
	if now > model.Mono(20*time.Second) {
		t.Errorf("the disk counts as stalled after %v: %t", time.Duration(now), d.Hangs)
	}
}
