//go:build integration && (linux || darwin)

package live_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tapedeck/tapedeck/client"
)

// figure is one measurement of a whole cluster.
type figure struct {
	name  string
	value float64
	// isTime marks a CPU time. It depends on the machine's load, so it is printed and not checked.
	isTime bool
	// isMaximum marks the largest of several costs. One that grows with the churn can be hidden by a fixed one.
	isMaximum bool
}

// stepMeter finds the largest step of any node's event loop in each period.
type stepMeter struct {
	mu        sync.Mutex
	measuring bool
	allocated []float64 // bytes, per period
	cpu       []float64 // seconds, per period
}

func (m *stepMeter) startPeriod() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.measuring = true
	m.allocated = append(m.allocated, 0)
	m.cpu = append(m.cpu, 0)
}

// finish returns the smallest of the periods' maxima. The first period also fills the pools of buffers.
func (m *stepMeter) finish() (allocated, cpu float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	allocated, cpu = slices.Min(m.allocated), slices.Min(m.cpu)
	m.measuring = false
	m.allocated, m.cpu = nil, nil
	return allocated, cpu
}

func (m *stepMeter) observe(step func()) {
	m.mu.Lock()
	measuring := m.measuring
	m.mu.Unlock()
	if !measuring {
		step()
		return
	}
	allocated, cpu := costOfStep(step)
	m.mu.Lock()
	defer m.mu.Unlock()
	if last := len(m.allocated) - 1; last >= 0 {
		m.allocated[last] = max(m.allocated[last], allocated)
		m.cpu[last] = max(m.cpu[last], cpu)
	}
}

// costOf returns the bytes that the process allocates while f runs, and its CPU time in seconds.
func costOf(f func()) (allocated, cpu float64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
	f()
	cpu = (cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID) - began).Seconds()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc - before.TotalAlloc), cpu
}

// costOfStep is costOf without the other goroutines, which run if the step is preempted. The runtime does not count
// allocations by goroutine, so the step gets their share by CPU time.
func costOfStep(step func()) (allocated, cpu float64) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	allocated, processCPU := costOf(func() {
		began := cpuTime(unix.CLOCK_THREAD_CPUTIME_ID)
		step()
		cpu = (cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) - began).Seconds()
	})
	if wasPreempted := processCPU > 2*cpu; wasPreempted {
		allocated *= cpu / processCPU
	}
	return allocated, cpu
}

func cpuTime(clock int32) time.Duration {
	var now unix.Timespec
	must(0, unix.ClockGettime(clock, &now))
	return time.Duration(now.Nano())
}

func reachableHeap() float64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// measure takes the figures of a cluster without clients, and restarts all nodes. The memory is what ending the nodes
// frees, so it includes everything that they can reach, and leaves out the simulated disks.
func (c *agingCluster) measure(label string) []figure {
	const kib = 1 << 10
	stepBytes, stepCPU := c.steps.finish()
	c.settle()
	metrics := c.scrape()
	c.saveEvidence(label, metrics)
	metricsBytes := len(metrics)
	files, checkpointBytes := c.listFiles()
	fileCount := len(files)
	heap, goroutines := reachableHeap(), runtime.NumGoroutine()
	c.kill(c.nodes...)
	heap -= reachableHeap()
	goroutines -= runtime.NumGoroutine()
	restartBytes, restartCPU := costOf(func() { c.start(c.nodes...) })
	return []figure{
		{name: "memory, KiB", value: heap / kib},
		{name: "goroutines", value: float64(goroutines)},
		{name: "checkpoints, KiB", value: float64(checkpointBytes) / kib},
		{name: "files", value: float64(fileCount)},
		{name: "/metrics, KiB", value: float64(metricsBytes) / kib},
		{name: "restart, KiB allocated", value: restartBytes / kib},
		{name: "restart, ms of CPU", value: restartCPU * 1000, isTime: true},
		{name: "largest step, KiB allocated", value: stepBytes / kib, isMaximum: true},
		{name: "longest step, ms of CPU", value: stepCPU * 1000, isTime: true},
	}
}

// settle waits for a checkpoint, and for the sessions and timers of the last clients to end. Even a stopped timer keeps
// its memory in a bubble until it is due.
func (c *agingCluster) settle() { time.Sleep(2*time.Minute + 10*time.Second) }

func (c *agingCluster) scrape() (text string) {
	monitor := must(client.New(c.churn.Client))
	defer monitor.Close()
	for _, p := range c.peers {
		text += must(monitor.Metrics(c.t.Context(), p.Address))
	}
	return text
}

func (c *agingCluster) listFiles() (names []string, checkpointBytes int64) {
	for _, n := range c.nodes {
		for _, file := range n.disk.Files() {
			names = append(names, fmt.Sprint(n.id, "/", file.Name, " ", file.Size))
			if strings.HasPrefix(file.Name, "checkpoint") {
				checkpointBytes += file.Size
			}
		}
	}
	return names, checkpointBytes
}

// saveEvidence writes the files that show what has grown.
func (c *agingCluster) saveEvidence(label, metrics string) {
	if *agingOutput == "" {
		return
	}
	must(0, os.MkdirAll(*agingOutput, 0o750))
	prefix := filepath.Join(*agingOutput, strings.ReplaceAll(label, " ", "-"))
	files, _ := c.listFiles()
	must(0, os.WriteFile(prefix+".files", []byte(strings.Join(files, "\n")), 0o600))
	must(0, os.WriteFile(prefix+".metrics", []byte(metrics), 0o600))
	profile := must(os.Create(prefix + ".heap"))
	reachableHeap() // a profile describes the heap at an earlier collection
	must(0, pprof.WriteHeapProfile(profile))
	must(0, profile.Close())
}

// printFigures prints one column for each label.
func printFigures(t *testing.T, labels []string, columns ...[]figure) {
	table := tabwriter.NewWriter(t.Output(), 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "three nodes\t"+strings.Join(labels, "\t"))
	for i, f := range columns[0] {
		row := f.name
		for _, column := range columns {
			row += fmt.Sprintf("\t%.1f", column[i].value)
		}
		_, _ = fmt.Fprintln(table, row)
	}
	must(0, table.Flush())
}
