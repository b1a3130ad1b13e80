package metrics

import (
	"context"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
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
		s.Health, s.Time, s.Catalog = shard.Health(), time.Now(), monitor.CopyCatalog(shard.Catalog(), s.Catalog)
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
func (m *Metrics) collectHealth(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(m.sources.Engine.Context(), lagPatience)
	defer cancel()
	if m.sample(ctx) {
		m.monitor.Collect(to)
	}
}

// uncheckedCollector has no fixed set of descriptors. Unlike prometheus.CollectorFunc, it is
// not called at registration, when the node does not run yet.
type uncheckedCollector func(chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (uncheckedCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f uncheckedCollector) Collect(to chan<- prometheus.Metric) { f(to) }

// watchHealth creates the monitor and registers its metrics, free disk space and the version.
func (m *Metrics) watchHealth() {
	m.monitor = monitor.New(m.sources.Log, time.Now())
	labels := prometheus.Labels{"version": "(devel)", "goversion": runtime.Version()}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		labels["version"] = info.Main.Version
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "tapedeck_build_info", Help: "Always 1; the labels identify the binary.", ConstLabels: labels,
	})
	build.Set(1)
	process := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "tapedeck_process_instance", Help: "A random number that is equal for all nodes in one process.",
	})
	process.Set(processInstance)
	m.Registerer.MustRegister(uncheckedCollector(m.collectHealth), uncheckedCollector(m.collectDisk), build, process)
}

// processInstance is random because process IDs repeat across containers.
var processInstance = float64(1 + rand.Uint64N(1<<52))

func (m *Metrics) collectDisk(to chan<- prometheus.Metric) {
	if usage := m.sources.Engine.DiskUsage(); usage != nil {
		to <- metric(prometheus.GaugeValue, "tapedeck_disk_free_bytes", "Free space on the data directory's file system.",
			float64(usage.FreeBytes))
	}
}

// Stuck reports whether the event loop has not been sampled for so long that a restart may help.
func (m *Metrics) Stuck() bool { return time.Since(m.monitor.Last().Time) > livenessTimeout }

// CaughtUp reports whether the node has a quorum and its replicas have caught up.
func (m *Metrics) CaughtUp() bool { return m.monitor.CaughtUp() }
