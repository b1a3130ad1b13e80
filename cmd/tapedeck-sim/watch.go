package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/sim"
)

// How a sweep looks after itself. A run that never ends, or that fills the machine's
// memory, is a finding: it is named, and it does not take the machine along.
const (
	watchEvery  = time.Second
	longRun     = time.Minute // a run takes about a second
	sweepMemory = 6 << 30     // bytes of live heap, of all workers
)

// watch knows which seeds are being run, and since when.
type watch struct {
	mu      sync.Mutex
	running map[uint64]time.Time
	said    map[uint64]bool
	stop    chan struct{}
}

// newWatch begins to watch; end ends it. Remarks go to w.
func newWatch(w io.Writer) *watch {
	a := &watch{running: map[uint64]time.Time{}, said: map[uint64]bool{}, stop: make(chan struct{})}
	collectBelow(sweepMemory)
	go func() {
		tick := time.NewTicker(watchEvery)
		defer tick.Stop()
		for {
			select {
			case <-a.stop:
				return
			case now := <-tick.C:
				a.look(w, now)
				if live := liveHeap(); live > sweepMemory {
					fmt.Fprintf(w, "stopped   heap of %d MiB exceeds the limit of %d MiB; running seeds: %s\n",
						live>>20, sweepMemory>>20, a.seeds())
					os.Exit(sim.Undecided)
				}
			}
		}
	}()
	return a
}

func (a *watch) end() { close(a.stop) }

func (a *watch) begin(seed uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running[seed] = time.Now()
}

func (a *watch) done(seed uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.running, seed)
}

// look remarks, once each, on the runs that take long.
func (a *watch) look(w io.Writer, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, seed := range slices.Sorted(maps.Keys(a.running)) {
		if took := now.Sub(a.running[seed]); took > longRun && !a.said[seed] {
			a.said[seed] = true
			fmt.Fprintf(w, "slow      seed %d has been running for %.0f s\n", seed, took.Seconds())
		}
	}
}

func (a *watch) seeds() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []string
	for _, seed := range slices.Sorted(maps.Keys(a.running)) {
		out = append(out, fmt.Sprint(seed))
	}
	return strings.Join(out, ", ")
}

// collectBelow makes the runtime collect garbage before the heap reaches limit. Otherwise the heap grows to
// 17 times its live size, and liveHeap lags far behind. A lower GOMEMLIMIT stays in effect.
func collectBelow(limit int64) {
	current := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(current, limit/4*3))
}

// liveHeap returns the bytes that the last collection found reachable. It excludes garbage, because the runtime's
// limit is soft: on a busy machine, the garbage of a healthy sweep can exceed it.
func liveHeap() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}
