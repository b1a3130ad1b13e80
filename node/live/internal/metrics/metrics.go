package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
)

// Metrics are one node's. Names begin with tapedeck_; times are in seconds.
type Metrics struct {
	registry *prometheus.Registry
	// Registerer adds the node label to the metrics that are registered with it.
	Registerer prometheus.Registerer

	calls   *prometheus.CounterVec
	latency *prometheus.HistogramVec

	journalSyncs *prometheus.HistogramVec
	journalBytes prometheus.Counter
	fileBytes    prometheus.Counter
	syncSeconds  prometheus.Observer
	rackBytes    *prometheus.CounterVec

	// Set by Watch:
	monitor *monitor.Monitor
	sources Sources
}

// New returns the metrics that exist before the node runs.
func New(id model.NodeID) *Metrics {
	registry := prometheus.NewRegistry()
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"node": string(id)}, registry)
	m := &Metrics{
		registry: registry, Registerer: reg,
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tapedeck_requests_total", Help: "Completed client requests.",
		}, []string{"procedure", "code"}),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tapedeck_request_seconds", Help: "Duration of client requests, including long-poll waits.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
		}, []string{"procedure"}),
		journalSyncs: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tapedeck_journal_sync_seconds", Help: "Duration of journal fsyncs.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}, nil),
		journalBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tapedeck_journal_bytes_total", Help: "Bytes appended to the journal.",
		}),
		rackBytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tapedeck_rack_read_bytes_total", Help: "Bytes read for pulls that name a rack, by the rack that served them.",
		}, []string{"source"}),
		fileBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tapedeck_file_bytes_total", Help: "Bytes written to segments and other non-journal files.",
		}),
	}
	m.syncSeconds = m.journalSyncs.WithLabelValues()
	reg.MustRegister(m.calls, m.latency, m.journalSyncs, m.journalBytes, m.fileBytes, m.rackBytes,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Handler serves the metrics. What cannot be told, such as a subscription that is there
// twice for a moment, having been deleted and made again, must not hide all others.
func (m *Metrics) Handler(log *slog.Logger) http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	})
}

// Sources are the parts of a running node that metrics are read from.
type Sources struct {
	Engine  *engine.Engine
	Network *connectnet.Net
	Control *admission.Control
	FS      disk.FS
	Memory  int64 // the node's limit
	Tiered  bool
	Log     *slog.Logger
	// OnCatalog is called on the event loop with each sample that knows a metadata leader.
	OnCatalog func(model.Catalog)
}

// Watch registers the metrics of a running node and starts to sample its health.
func (m *Metrics) Watch(s Sources) {
	m.sources = s
	e := s.Engine
	m.gauge("tapedeck_shard_inbox_requests", "Requests queued for the core.",
		func() int64 { return e.Stats().QueuedRequests })
	m.gauge("tapedeck_shard_inbox_packet_bytes", "Bytes of peer packets queued for the core.",
		func() int64 { return e.Stats().QueuedPacketBytes })
	m.gauge("tapedeck_shard_requests", "Requests in progress in the core.",
		func() int64 { return e.Stats().PendingRequests })
	m.counter("tapedeck_shard_steps_total", "Events processed by the core.", func() int64 { return e.Stats().Steps })
	m.counter("tapedeck_shard_packets_dropped_total", "Peer packets dropped because the core's queue was full.",
		func() int64 { return e.Stats().DroppedPackets })
	m.counter("tapedeck_peer_packets_dropped_total", "Outgoing packets dropped because a send queue was full.",
		func() int64 { return int64(s.Network.Dropped()) })
	m.Registerer.MustRegister(uncheckedCollector(m.collectQueues), lags{m})
	m.watchShard(watermarks, cursors, loads, computeMetrics, rebalanceMetrics)
	if s.Tiered {
		m.watchShard(tierMetrics)
	}
	m.watchBudgets()
	m.watchHealth()
	e.Go(m.runMonitor)
}

func (m *Metrics) gauge(name, help string, read func() int64) {
	m.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help},
		func() float64 { return float64(read()) }))
}

func (m *Metrics) counter(name, help string, read func() int64) {
	m.Registerer.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help},
		func() float64 { return float64(read()) }))
}

// watchShard registers functions that run on the event loop at each scrape. Their metrics are
// omitted if the loop does not respond within a second.
func (m *Metrics) watchShard(readers ...func(*core.Shard) []prometheus.Metric) {
	for _, read := range readers {
		m.Registerer.MustRegister(uncheckedCollector(func(to chan<- prometheus.Metric) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			var found []prometheus.Metric
			if m.sources.Engine.Inspect(ctx, func(s *core.Shard) { found = read(s) }) {
				for _, one := range found {
					to <- one
				}
			}
		}))
	}
}

var queueHelp = prometheus.NewDesc("tapedeck_peer_queue_bytes", "Bytes queued for sending to a peer.",
	[]string{"peer"}, nil)

func (m *Metrics) collectQueues(to chan<- prometheus.Metric) {
	network := m.sources.Network
	for _, p := range network.Peers() {
		to <- prometheus.MustNewConstMetric(queueHelp, prometheus.GaugeValue, float64(network.Queued(p)), string(p))
	}
}

// maxWatermarks bounds the partitions described one by one in metrics.
const maxWatermarks = 1000

var watermarkHelp = prometheus.NewDesc("tapedeck_high_watermark",
	"Offset after the last message applied by this node's replica of a partition.",
	[]string{"topic", "partition"}, nil)

// watermarks describes the partitions that have a replica here.
func watermarks(s *core.Shard) (found []prometheus.Metric) {
	catalog := s.Catalog()
	if catalog == nil {
		return nil
	}
	for _, id := range s.Replicas() {
		machine, isPartition := s.Replica(id).Machine().(*partition.Machine)
		if !isPartition || len(found) == maxWatermarks {
			continue
		}
		g := s.Replica(id).Group()
		topic := fmt.Sprint(g.Topic)
		if t, known := catalog.TopicByID(g.Topic); known {
			topic = t.Name
		}
		found = append(found, prometheus.MustNewConstMetric(watermarkHelp, prometheus.GaugeValue,
			float64(machine.HighWatermark()), topic, fmt.Sprint(g.Partition)))
	}
	return found
}

// loadMetrics are read from core.Load.
var loadMetrics = []struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(l *core.Load) float64
}{
	{prometheus.NewDesc("tapedeck_segment_damaged_total", "Corrupt batches found in segments.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.Damaged) }},
	{prometheus.NewDesc("tapedeck_segment_repaired_total", "Corrupt batches repaired from another replica.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.Repaired) }},
	{prometheus.NewDesc("tapedeck_segment_unrepaired_total", "Corrupt batches that could not be repaired.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.Unrepaired) }},
	{prometheus.NewDesc("tapedeck_scrubbed_bytes_total", "Bytes verified by the background scrub.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.Scrubbed) }},
	{prometheus.NewDesc("tapedeck_packets_damaged_total",
		"Peer packets dropped because they were corrupt.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.PacketsDamaged) }},
	{prometheus.NewDesc("tapedeck_packets_too_new_total",
		"Received packets dropped because they need a newer release.", nil, nil),
		prometheus.CounterValue, func(l *core.Load) float64 { return float64(l.PacketsTooNew) }},
	{prometheus.NewDesc("tapedeck_cluster_version",
		"The cluster version; 0 until the node has joined.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return float64(l.ClusterVersion) }},
	{prometheus.NewDesc("tapedeck_cluster_version_supported",
		"The highest cluster version that this node's release supports.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return float64(l.SupportedVersion) }},
	{prometheus.NewDesc("tapedeck_cluster_version_prepared",
		"The cluster version that this node's data directory requires.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return float64(l.PreparedVersion) }},
	{prometheus.NewDesc("tapedeck_recent_bytes",
		"Memory used to cache recent messages and raft entries.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return float64(l.RecentBytes) }},
	{prometheus.NewDesc("tapedeck_dead_letters_waiting",
		"Messages whose dead-letter topic is missing or has been unavailable for ten seconds.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return float64(l.DeadLetters) }},
	{prometheus.NewDesc("tapedeck_disk_low", "1 while free disk space is too low to accept publishes.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return one(l.DiskLow) }},
	{prometheus.NewDesc("tapedeck_disk_hangs",
		"1 while the disk is stalled and the node avoids leadership.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return one(l.DiskHangs) }},
	{prometheus.NewDesc("tapedeck_clock_untrusted",
		"1 while the system clock has stepped or differs from the other nodes', which pauses retention by time.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return one(l.ClockUntrusted) }},
	{prometheus.NewDesc("tapedeck_node_unfit",
		"1 while the node cannot use the cluster's object store and avoids leadership.", nil, nil),
		prometheus.GaugeValue, func(l *core.Load) float64 { return one(l.Unfit) }},
}

// one is 1 for yes.
func one(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// loads describes what the shard counts.
func loads(s *core.Shard) (found []prometheus.Metric) {
	limits := s.DeliveryLimits()
	for name, n := range limits.All {
		found = append(found, prometheus.MustNewConstMetric(deliveryLimited, prometheus.GaugeValue, float64(n), name))
	}
	l := s.Load()
	for _, m := range loadMetrics {
		found = append(found, prometheus.MustNewConstMetric(m.desc, m.kind, m.read(&l)))
	}
	return found
}

func computeMetrics(s *core.Shard) []prometheus.Metric {
	w := s.Work()
	return []prometheus.Metric{
		metric(prometheus.GaugeValue, "tapedeck_compute_jobs_waiting",
			"Filter, decompression and encoding jobs, and postponed reads, that wait for a worker.", float64(w.Waiting)),
		metric(prometheus.CounterValue, "tapedeck_compute_jobs_total", "Jobs passed to compute workers.", float64(w.Started)),
	}
}

// ObserveRackBytes counts the bytes of a pull that names a rack.
func (m *Metrics) ObserveRackBytes(b call.RackBytes) {
	if b != (call.RackBytes{}) {
		m.rackBytes.WithLabelValues("same").Add(float64(b.Same))
		m.rackBytes.WithLabelValues("other").Add(float64(b.Other))
	}
}

// Observe counts a completed request.
func (m *Metrics) Observe(procedure string, err error, took time.Duration) {
	code := "ok"
	if err != nil {
		code = connect.CodeOf(err).String()
	}
	m.calls.WithLabelValues(procedure, code).Inc()
	m.latency.WithLabelValues(procedure).Observe(took.Seconds())
}

var deliveryLimited = prometheus.NewDesc("tapedeck_delivery_limited_partitions",
	"Partitions in which a limit stops delivery, of the subscriptions that this node coordinates.", []string{"limit"}, nil)

// deliveryError returns the reason why a subscription's partition does not advance, or nil.
