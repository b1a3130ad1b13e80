package metrics

import (
	"context"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/internal/release"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// The interval between samples grows with the number of groups, to limit the core's time spent on them.
	minSampleInterval      = time.Second
	maxSampleInterval      = 5 * time.Second
	sampleIntervalPerGroup = 500 * time.Microsecond
	// livenessTimeout is the time without a sample after which the core counts as stuck.
	livenessTimeout = 30 * time.Second
)

// sample passes the shard's state to the monitor. It returns false if ctx or the node ended first.
func (m *Metrics) sample(ctx context.Context) bool {
	s := m.monitor.Last()
	ok := m.sources.Engine.Inspect(ctx, func(shard *core.Shard) {
		s.Health, s.Time, s.Catalog = shard.Health(), time.Now(), engine.CopyCatalog(shard.Catalog(), s.Catalog)
		if shard.Catalog() != nil && s.MetadataLeader != "" {
			m.sources.OnCatalog(shard.Catalog())
		}
	})
	if ok {
		m.monitor.Observe(s)
	}
	return ok
}

// runMonitor samples until the node begins to stop.
func (m *Metrics) runMonitor() {
	for ready := m.sources.Engine.Ready(); ; {
		interval := time.Duration(len(m.monitor.Last().Groups)) * sampleIntervalPerGroup
		select {
		case <-time.After(min(max(interval, minSampleInterval), maxSampleInterval)):
		case <-ready:
			ready = nil
		case <-m.sources.Engine.Draining():
			return
		}
		if !m.sample(m.sources.Engine.Context()) {
			return
		}
	}
}

// collectHealth omits the monitor's metrics if they would be stale.
func (m *Metrics) collectHealth(to engine.Sink) {
	ctx, cancel := context.WithTimeout(m.sources.Engine.Context(), lagPatience)
	defer cancel()
	if m.sample(ctx) {
		m.monitor.Collect(to)
	}
}

// collectProcess reports the version and free disk space.
func (m *Metrics) collectProcess(to engine.Sink) {
	info, _ := debug.ReadBuildInfo()
	build := to.Gauge("tapedeck_build_info", "Always 1; the labels identify the binary.", "version", "commit", "goversion")
	build(1, release.Number, release.Commit(info), runtime.Version())
	to.Gauge("tapedeck_process_instance", "A random number that is equal for all nodes in one process.")(processInstance)
	if usage := m.sources.Engine.DiskUsage(); usage != nil {
		to.Gauge("tapedeck_disk_free_bytes", "Free space on the data directory's file system.")(float64(usage.FreeBytes))
	}
}

// processInstance is random because process IDs repeat across containers.
var processInstance = float64(1 + rand.Uint64N(1<<52))

// Stuck reports whether the event loop has not been sampled for so long that a restart may help.
func (m *Metrics) Stuck() bool { return time.Since(m.monitor.Last().Time) > livenessTimeout }

// CaughtUp reports whether the node has a quorum and its replicas have caught up.
func (m *Metrics) CaughtUp() bool { return m.monitor.CaughtUp() }

// AwaitsStore is core.Health.AwaitsStore at the last sample.
func (m *Metrics) AwaitsStore() bool { return m.monitor.Last().AwaitsStore }
