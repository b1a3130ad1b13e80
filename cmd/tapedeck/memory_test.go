package main

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestTheLowestMemoryLimitApplies(t *testing.T) {
	fails := func(err error) memlimit.Provider { return func() (uint64, error) { return 0, err } }
	machine, none := memlimit.Limit(8<<30), fails(memlimit.ErrNoLimit)
	for name, c := range map[string]struct {
		flag            uint64
		machine, cgroup memlimit.Provider
		want            int64
		warns           bool
	}{
		"no cgroup limit":   {0, machine, none, 8 << 30, false},
		"container":         {0, machine, memlimit.Limit(512 << 20), 512 << 20, false},
		"tiny container":    {0, machine, memlimit.Limit(128 << 20), 128 << 20, true},
		"generous cgroup":   {0, machine, memlimit.Limit(1 << 40), 8 << 30, false},
		"flag":              {1 << 30, machine, none, 1 << 30, false},
		"flag above cgroup": {1 << 30, machine, memlimit.Limit(512 << 20), 512 << 20, true},
		"unreadable cgroup": {0, machine, fails(errors.New("permission denied")), 8 << 30, true},
		"nothing known":     {0, none, none, assumedMemory, false},
	} {
		var log strings.Builder
		got := chooseMemory(c.flag, c.machine, c.cgroup, slog.New(slog.NewTextHandler(&log, nil)))
		if got != c.want || strings.Contains(log.String(), "WARN") != c.warns {
			t.Errorf("%s: got %d, want %d; log: %s", name, got, c.want, &log)
		}
	}
	if _, err := limitMemory(512, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("--memory 512 was accepted")
	}
}
