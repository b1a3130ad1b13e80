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
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/net/connectnet"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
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
	backlogDelay prometheus.Counter
	syncSeconds  prometheus.Observer
	rackBytes    *prometheus.CounterVec

	// Set by Watch:
	monitor *engine.Monitor
	sources Sources

	descriptions descriptions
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
		backlogDelay: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tapedeck_backlog_delay_seconds_total", Help: "Time that reads of stored messages yielded to publishing.",
		}),
		fileBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tapedeck_file_bytes_total", Help: "Bytes written to segments and other non-journal files.",
		}),
	}
	m.syncSeconds = m.journalSyncs.WithLabelValues()
	reg.MustRegister(m.calls, m.latency, m.journalSyncs, m.journalBytes, m.fileBytes, m.rackBytes, m.backlogDelay,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// ObserveBacklogDelay records that a read waited.
func (m *Metrics) ObserveBacklogDelay(d time.Duration) { m.backlogDelay.Add(d.Seconds()) }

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
	Log     *slog.Logger
	// OnCatalog is called on the event loop with each sample that knows a metadata leader.
	OnCatalog func(call.Catalog)
	// PushBlockedBy returns why a subscription's push worker is blocked, or "".
	PushBlockedBy func(*model.Subscription) string
	// ExpiringTokens returns the tokens that need a replacement.
	ExpiringTokens func() expiry.Notices
}

// Watch registers the metrics of a running node and starts to sample its health.
func (m *Metrics) Watch(s Sources) {
	m.sources = s
	m.monitor = engine.NewMonitor(s.Log, time.Now())
	m.watch(m.collectQueues, m.collectLags, m.collectCursors, m.collectGroups, m.collectBudgets, m.collectHealth,
		m.collectProcess, m.collectTokens)
	m.watchShard(watermarks, loads, schedules, compactions, rebalanceMetrics, deadLetterTopics, m.reportUsage,
		tierMetrics)
	s.Engine.Go(m.runMonitor)
}

func (m *Metrics) watch(collectors ...engine.Collector) {
	for _, c := range collectors {
		m.Registerer.MustRegister(c)
	}
}

// watchShard registers functions that run on the event loop at each scrape. Their metrics are
// omitted if the loop does not respond within a second.
func (m *Metrics) watchShard(readers ...func(engine.Sink, *core.Shard)) {
	for _, read := range readers {
		m.watch(func(to engine.Sink) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			var found []prometheus.Metric // the loop must not wait for the scrape
			keep := func(one prometheus.Metric) { found = append(found, one) }
			if m.sources.Engine.Inspect(ctx, func(s *core.Shard) { read(keep, s) }) {
				for _, one := range found {
					to(one)
				}
			}
		})
	}
}

func (m *Metrics) collectQueues(to engine.Sink) {
	s, network := m.sources.Engine.Stats(), m.sources.Network
	to.Gauge("tapedeck_shard_inbox_requests", "Requests queued for the core.")(float64(s.QueuedRequests))
	to.Gauge("tapedeck_shard_inbox_packet_bytes",
		"Bytes of peer packets queued for the core.")(float64(s.QueuedPacketBytes))
	to.Gauge("tapedeck_shard_requests", "Requests in progress in the core.")(float64(s.PendingRequests))
	to.Counter("tapedeck_shard_steps_total", "Events processed by the core.")(float64(s.Steps))
	to.Counter("tapedeck_shard_packets_dropped_total",
		"Peer packets dropped because the core's queue was full.")(float64(s.DroppedPackets))
	to.Counter("tapedeck_shard_late_heartbeats_total",
		"Heartbeat intervals in which the core sent none, because it was busy or did not run.")(float64(s.LateHeartbeats))
	to.Counter("tapedeck_peer_packets_dropped_total",
		"Outgoing packets dropped because a send queue was full.")(float64(network.Dropped()))
	queued := to.Gauge("tapedeck_peer_queue_bytes", "Bytes queued for sending to a peer.", "peer")
	for _, p := range network.Peers() {
		queued(float64(network.Queued(p)), string(p))
	}
}

// maxWatermarks bounds the partitions described one by one in metrics.
const maxWatermarks = 1000

// watermarks describes the partitions that have a replica here.
func watermarks(to engine.Sink, s *core.Shard) {
	watermark := to.Gauge("tapedeck_high_watermark",
		"Offset after the last message applied by this node's replica of a partition.", "topic", "partition")
	catalog, count := s.Catalog(), 0
	for _, id := range s.Replicas() {
		if p, ok := s.Replica(id).Machine().(*partition.Machine); ok && catalog != nil && count < maxWatermarks {
			g := s.Replica(id).Group()
			watermark(float64(partition.MessagesEnd(p)), topicName(catalog, g.Topic), fmt.Sprint(g.Partition))
			count++
		}
	}
}

// topicName returns the ID of a topic that the catalog does not know.
func topicName(catalog call.Catalog, id model.TopicID) string {
	if t, known := catalog.TopicByID(id); known {
		return t.Name
	}
	return fmt.Sprint(id)
}

// loads describes what the shard counts.
func loads(to engine.Sink, s *core.Shard) {
	limited := to.Gauge("tapedeck_delivery_limited_partitions",
		"Partitions in which a limit stops delivery, of the subscriptions that this node coordinates.", "limit")
	limits, l, w := s.DeliveryLimits(), s.Load(), s.Work()
	for name, n := range limits.All {
		limited(float64(n), name)
	}
	to.Counter("tapedeck_segment_damaged_total", "Unreadable ranges found in segments.")(float64(l.Damaged))
	to.Counter("tapedeck_segment_repaired_total", "Unreadable ranges that were repaired.")(float64(l.Repaired))
	to.Counter("tapedeck_segment_unrepaired_total",
		"Unreadable ranges that could not be repaired.")(float64(l.Unrepaired))
	to.Gauge("tapedeck_segment_damaged_ranges", "Unreadable ranges that wait for their repair.")(float64(l.DamagedRanges))
	to.Gauge("tapedeck_segment_unrepaired_ranges",
		"Unreadable ranges that have no intact copy, or whose repair keeps failing.")(float64(l.UnrepairedRanges))
	to.Gauge("tapedeck_watched_partitions",
		"Partitions led by other nodes for whose messages this node's requests wait.")(float64(l.WatchedPartitions))
	to.Gauge("tapedeck_scrub_age_seconds", "Time since the background scrub last completed a pass.")(l.ScrubAge.Seconds())
	to.Counter("tapedeck_scrubbed_bytes_total", "Bytes verified by the background scrub.")(float64(l.Scrubbed))
	to.Counter("tapedeck_packets_damaged_total",
		"Peer packets dropped because they were corrupt.")(float64(l.PacketsDamaged))
	to.Counter("tapedeck_packets_too_new_total",
		"Received packets dropped because they need a newer release.")(float64(l.PacketsTooNew))
	to.Counter("tapedeck_snapshot_pieces_sent_total",
		"Pieces of large snapshots and raft entries sent to peers.")(float64(l.PiecesSent))
	to.Gauge("tapedeck_snapshot_limit_used_ratio",
		"Size of the node's largest replicated state, as a share of what it can send to a peer.")(l.SnapshotRoomUsed)
	to.Gauge("tapedeck_subscriptions_limit_used_ratio",
		"Size of all subscriptions' filters and start offsets, as a share of their limit.")(l.SubscriptionRoomUsed)
	recovery := s.Recovery()
	to.Gauge("tapedeck_recovery_losses",
		"Groups that were recovered from one replica, until the record is cleared.")(float64(recovery.RecoveredGroups()))
	accessSuspended := engine.One(call.PolicyOf(s.Catalog()).Suspended)
	to.Gauge("tapedeck_access_suspended", "1 while a recovery has suspended all tokens and rules.")(accessSuspended)
	to.Gauge("tapedeck_cluster_version", "The cluster version; 0 until the node has joined.")(float64(l.ClusterVersion))
	to.Gauge("tapedeck_cluster_version_supported",
		"The highest cluster version that this node's release supports.")(float64(l.SupportedVersion))
	to.Gauge("tapedeck_cluster_version_prepared",
		"The cluster version that this node's data directory requires.")(float64(l.PreparedVersion))
	to.Gauge("tapedeck_recent_bytes", "Memory used to cache recent messages and raft entries.")(float64(l.RecentBytes))
	to.Gauge("tapedeck_dead_letters_waiting",
		"Messages whose dead-letter topic is missing or has been unavailable for ten seconds.")(float64(l.DeadLetters))
	reportDeadLetters(to, s)
	reportProducers(to, &l)
	reportGroupLosses(to, s)
	to.Gauge("tapedeck_disk_low", "1 while free disk space is too low to accept publishes.")(engine.One(l.DiskLow))
	to.Gauge("tapedeck_disk_hangs",
		"1 while the disk is stalled and the node avoids leadership.")(engine.One(l.DiskHangs))
	to.Gauge("tapedeck_clock_untrusted",
		"1 while the system clock has stepped or differs from the other nodes', which pauses retention by time.")(
		engine.One(l.ClockUntrusted))
	to.Gauge("tapedeck_node_unfit",
		"1 while the node cannot use the cluster's object store and avoids leadership.")(engine.One(l.Unfit))
	to.Gauge("tapedeck_compute_jobs_waiting",
		"Filter, decompression and encoding jobs, and postponed reads, that wait for a worker.")(float64(w.Waiting))
	to.Counter("tapedeck_compute_jobs_total", "Jobs passed to compute workers.")(float64(w.Started))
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
