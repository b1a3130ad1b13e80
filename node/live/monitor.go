package live

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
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

// logNotes returns a function that logs the core's notes at their levels.
func logNotes(cfg *Config) func(core.Note) {
	log := cfg.Log.With("node", cfg.ID)
	levels := map[core.NoteLevel]slog.Level{
		core.NoteInfo: slog.LevelInfo, core.NoteWarn: slog.LevelWarn, core.NoteError: slog.LevelError,
	}
	return func(note core.Note) { log.Log(context.Background(), levels[note.Level], note.Text) }
}

// sample passes the shard's state to the monitor. It returns false if ctx or the node ended first.
func (n *Node) sample(ctx context.Context) bool {
	s := n.metrics.monitor.Last()
	ok := n.loop.inspect(ctx, func() {
		shard := n.host.Shard()
		s.Health, s.Time, s.Catalog = shard.Health(), time.Now(), monitor.CopyCatalog(shard.Catalog(), s.Catalog)
		if n.auth != nil && shard.Catalog() != nil && s.MetadataLeader != "" {
			for _, join := range n.auth.members.Update(shard.Catalog().Nodes()) {
				n.auth.audit.Write(join)
			}
		}
	})
	if ok {
		n.metrics.monitor.Observe(s)
	}
	return ok
}

// runMonitor samples until the node begins to stop.
func (n *Node) runMonitor() {
	for ready := n.ready; ; {
		interval := time.Duration(len(n.metrics.monitor.Last().Groups)) * sampleIntervalPerGroup
		select {
		case <-time.After(min(max(interval, minSampleInterval), maxSampleInterval)):
		case <-ready:
			ready = nil
		case <-n.draining:
			return
		}
		if !n.sample(n.alive) {
			return
		}
	}
}

// livez fails only if a restart can help. It does not depend on other nodes.
func (n *Node) livez(w http.ResponseWriter, _ *http.Request) {
	if n.Failure() != nil || !n.ends() && time.Since(n.metrics.monitor.Last().Time) > livenessTimeout {
		http.Error(w, "not live: this node has stopped processing events", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// readyz also waits for the replicas, so that a rolling restart does not stop the next node too early.
func (n *Node) readyz(w http.ResponseWriter, r *http.Request) {
	if !n.metrics.monitor.CaughtUp() {
		http.Error(w, "not ready: this node is waiting for a quorum, or its replicas are catching up",
			http.StatusServiceUnavailable)
		return
	}
	n.healthz(w, r)
}

// collectHealth omits the monitor's metrics if they would be stale.
func (n *Node) collectHealth(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(n.alive, lagPatience)
	defer cancel()
	if n.sample(ctx) {
		n.metrics.monitor.Collect(to)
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
func (m *metrics) watchHealth(n *Node, reg prometheus.Registerer) {
	m.monitor = monitor.New(n.log, time.Now())
	m.diskFree = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "tapedeck_disk_free_bytes", Help: "Free space on the data directory's file system.",
	}, nil)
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
	reg.MustRegister(uncheckedCollector(n.collectHealth), m.diskFree, build, process)
}

// processInstance is random because process IDs repeat across containers.
var processInstance = float64(1 + rand.Uint64N(1<<52))
