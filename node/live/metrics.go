package live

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
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node/live/internal/monitor"
)

// metrics are one node's. Names begin with tapedeck_; times are in seconds.
type metrics struct {
	registry *prometheus.Registry
	calls    *prometheus.CounterVec
	latency  *prometheus.HistogramVec

	journalSyncs *prometheus.HistogramVec
	journalBytes prometheus.Counter
	fileBytes    prometheus.Counter
	syncSeconds  prometheus.Observer
	rackBytes    *prometheus.CounterVec

	monitor  *monitor.Monitor
	diskFree *prometheus.GaugeVec // absent until measured
}

func newMetrics(id model.NodeID) *metrics {
	registry := prometheus.NewRegistry()
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"node": string(id)}, registry)
	m := &metrics{
		registry: registry,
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

// handler serves the metrics. What cannot be told, such as a subscription that is there
// twice for a moment, having been deleted and made again, must not hide all others.
func (m *metrics) handler(log *slog.Logger) http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	})
}

// watch adds what is read from a running node.
func (m *metrics) watch(n *Node) {
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"node": string(n.cfg.ID)}, m.registry)
	gauge := func(name, help string, read func() float64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
	}
	counter := func(name, help string, read func() float64) {
		reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, read))
	}
	gauge("tapedeck_requests_bytes", "Bytes held by requests in flight.",
		func() float64 { return float64(n.taken.Load()) })
	gauge("tapedeck_answers_bytes", "Bytes of large responses that clients have not read yet.",
		func() float64 { return float64(n.answers.Load()) })
	gauge("tapedeck_shard_inbox_requests", "Requests queued for the core.",
		func() float64 { return float64(n.loop.requests.Load()) })
	gauge("tapedeck_shard_inbox_packet_bytes", "Bytes of peer packets queued for the core.",
		func() float64 { return float64(n.loop.packetBytes.Load()) })
	gauge("tapedeck_shard_requests", "Requests in progress in the core.",
		func() float64 { return float64(n.loop.pending.Load()) })
	counter("tapedeck_shard_steps_total", "Events processed by the core.",
		func() float64 { return float64(n.loop.steps.Load()) })
	counter("tapedeck_shard_packets_dropped_total", "Peer packets dropped because the core's queue was full.",
		func() float64 { return float64(n.loop.dropped.Load()) })
	counter("tapedeck_peer_packets_dropped_total", "Outgoing packets dropped because a send queue was full.",
		func() float64 { return float64(n.net.Dropped()) })
	reg.MustRegister(watermarks{n.loop}, cursors{n.loop}, lags{n}, loads{n.loop})
	reg.MustRegister(queues{n}, computeCollector{n.loop})
	m.watchHealth(n, reg)
}

var queueHelp = prometheus.NewDesc("tapedeck_peer_queue_bytes", "Bytes queued for sending to a peer.",
	[]string{"peer"}, nil)

// queues describes what waits for each peer.
type queues struct{ node *Node }

// Describe implements prometheus.Collector.
func (q queues) Describe(to chan<- *prometheus.Desc) { to <- queueHelp }

// Collect implements prometheus.Collector.
func (q queues) Collect(to chan<- prometheus.Metric) {
	for _, p := range q.node.net.Peers() {
		to <- prometheus.MustNewConstMetric(queueHelp, prometheus.GaugeValue, float64(q.node.net.Queued(p)), string(p))
	}
}

// maxWatermarks bounds the partitions described one by one in metrics.
const maxWatermarks = 1000

var watermarkHelp = prometheus.NewDesc("tapedeck_high_watermark",
	"Offset after the last message applied by this node's replica of a partition.",
	[]string{"topic", "partition"}, nil)

// watermarks describes the partitions that have a replica here.
type watermarks struct{ loop *loop }

// Describe implements prometheus.Collector.
func (w watermarks) Describe(to chan<- *prometheus.Desc) { to <- watermarkHelp }

// Collect implements prometheus.Collector.
func (w watermarks) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var found []prometheus.Metric
	ok := w.loop.inspect(ctx, func() {
		s := w.loop.host.Shard()
		catalog := s.Catalog()
		if catalog == nil {
			return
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
	})
	if !ok {
		return
	}
	for _, m := range found {
		to <- m
	}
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
type loads struct{ loop *loop }

// Describe implements prometheus.Collector.
func (v loads) Describe(to chan<- *prometheus.Desc) {
	to <- deliveryLimited
	for _, m := range loadMetrics {
		to <- m.desc
	}
}

// Collect implements prometheus.Collector.
func (v loads) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var l core.Load
	var limits subscription.LimitCounts
	if !v.loop.inspect(ctx, func() { l, limits = v.loop.host.Shard().Load(), v.loop.host.Shard().DeliveryLimits() }) {
		return
	}
	for name, n := range limits.All {
		to <- prometheus.MustNewConstMetric(deliveryLimited, prometheus.GaugeValue, float64(n), name)
	}
	for _, m := range loadMetrics {
		to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.read(&l))
	}
}

func (m *metrics) observe(procedure string, err error, took time.Duration) {
	code := "ok"
	if err != nil {
		code = connect.CodeOf(err).String()
	}
	m.calls.WithLabelValues(procedure, code).Inc()
	m.latency.WithLabelValues(procedure).Observe(took.Seconds())
}
