package nodecmd

import (
	"errors"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/tapedeck/tapedeck/cmd/internal/cli"
	"github.com/tapedeck/tapedeck/core"
)

const (
	// minMemory holds the smallest budgets of a node.
	minMemory = 256 << 20
	// assumedMemory applies if the system does not report its memory.
	assumedMemory = 2 << 30
)

// limitMemory returns the process's memory limit and tunes the garbage collector to it, unless
// GOGC or GOMEMLIMIT is set. flag is --memory, or 0.
func limitMemory(flag cli.ByteSize, log *slog.Logger) (int64, error) {
	if flag != 0 && flag < minMemory {
		return 0, errors.New("--memory must be at least 256MiB")
	}
	limit := chooseMemory(uint64(flag), memlimit.FromSystem, cgroupMemory(os.DirFS("/"), memlimit.FromCgroup), log)
	if os.Getenv("GOGC") == "" {
		go tuneGC()
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(limit / 4 * 3) // a soft limit, which the heap can briefly exceed
	}
	return limit, nil
}

// chooseMemory returns the lowest of the flag, the machine's memory and the cgroup limit.
func chooseMemory(flag uint64, machine, cgroup memlimit.Provider, log *slog.Logger) int64 {
	limit, source := flag, "--memory"
	consider := func(name string, read memlimit.Provider) {
		switch bytes, err := read(); {
		case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup),
			errors.Is(err, memlimit.ErrCgroupsNotSupported):
		case err != nil && flag == 0:
			log.Warn("cannot read a memory limit; set --memory", "source", name, "error", err)
		case err == nil && (limit == 0 || bytes < limit):
			limit, source = bytes, name
		}
	}
	consider("machine", machine)
	consider("cgroup", cgroup)
	switch {
	case limit == 0:
		limit, source = assumedMemory, "assumed"
	case limit < minMemory:
		log.Warn("less than 256MiB of memory is available; the node may run out under load", "bytes", limit)
	case limit < flag:
		log.Warn("--memory exceeds the available memory; using the lower value", "bytes", limit)
	}
	log.Info("memory limit", "bytes", limit, "source", source)
	return int64(limit)
}

// recentBytes converts --recent-memory to core.Limits.RecentBytes. The default becomes 0, which
// lets the node reduce it to fit its memory.
func recentBytes(flag cli.ByteSize, memory int64, log *slog.Logger) int {
	if int(flag) == (core.Config{}).WithDefaults().Limits.RecentBytes {
		return 0
	}
	if int64(flag) > memory/2 {
		log.Warn("--recent-memory exceeds half of the memory limit; the node may run out under load")
	}
	return int(flag)
}
