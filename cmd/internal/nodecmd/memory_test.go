package nodecmd

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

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

func TestCgroupMemoryHigh(t *testing.T) {
	const host, unit = "/ /sys/fs/cgroup", "/system.slice/tapedeck.service"
	for name, c := range map[string]struct {
		mount, group string
		high         map[string]string // by directory below the mount point
		want         uint64
	}{
		"own group":        {host, unit, map[string]string{unit: "500\n", "/system.slice": "max\n"}, 500},
		"parent":           {host, unit, map[string]string{unit: "500\n", "/system.slice": "400\n"}, 400},
		"above memory.max": {host, unit, map[string]string{unit: "2000\n"}, 1000},
		"sibling":          {host, unit, map[string]string{"/system.slice/other.service": "5\n"}, 1000},
		"namespace":        {host, "/", map[string]string{"": "300\n"}, 300},
		"mounted subtree":  {"/pod /sys/fs/cgroup", "/pod/a", map[string]string{"/a": "200\n"}, 200},
		"another subtree":  {"/pod /sys/fs/cgroup", "/pod2", map[string]string{"": "200\n"}, 1000},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":    {Data: []byte("0::" + c.group + "\n")},
			"proc/self/mountinfo": {Data: []byte("35 24 0:30 " + c.mount + " rw shared:9 - cgroup2 cgroup2 rw\n")},
		}
		for dir, text := range c.high {
			root["sys/fs/cgroup"+dir+"/memory.high"] = &fstest.MapFile{Data: []byte(text)}
		}
		if got, err := cgroupMemory(root, memlimit.Limit(1000))(); got != c.want || err != nil {
			t.Errorf("%s: got %d, %v; want %d", name, got, err, c.want)
		}
		unlimited := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
		if got, err := cgroupMemory(root, unlimited)(); c.want < 1000 && (got != c.want || err != nil) {
			t.Errorf("%s without memory.max: got %d, %v; want %d", name, got, err, c.want)
		}
	}
}
