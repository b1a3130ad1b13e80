package metrics

import (
	"errors"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// meteredStore measures the requests to an object store.
type meteredStore struct {
	objectstore.Store
	requests, bytes *prometheus.CounterVec
	seconds         *prometheus.HistogramVec
}

// Objects returns the store with metrics, or nil.
func (m *Metrics) Objects(store objectstore.Store) objectstore.Store {
	if store == nil {
		return nil
	}
	s := meteredStore{
		Store: store,
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tapedeck_object_store_requests_total", Help: "Completed requests to the object store.",
		}, []string{"operation", "result"}),
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tapedeck_object_store_bytes_total", Help: "Bytes written to and read from the object store.",
		}, []string{"operation"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "tapedeck_object_store_request_seconds", Help: "Duration of requests to the object store.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 16),
		}, []string{"operation"}),
	}
	m.Registerer.MustRegister(s.requests, s.bytes, s.seconds)
	return s
}

func (s meteredStore) observe(operation string, start time.Time, bytes int64, err error) error {
	result := "ok"
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		result = "not_found"
	case errors.Is(err, objectstore.ErrExists):
		result = "exists"
	case err != nil:
		result = "error"
	case bytes > 0:
		s.bytes.WithLabelValues(operation).Add(float64(bytes))
	}
	s.requests.WithLabelValues(operation, result).Inc()
	s.seconds.WithLabelValues(operation).Observe(time.Since(start).Seconds())
	return err
}

func (s meteredStore) Put(key string, body io.ReadSeeker, size int64) error {
	start := time.Now()
	return s.observe("put", start, size, s.Store.Put(key, body, size))
}

func (s meteredStore) Get(key string, offset int64, buf []byte) (int, error) {
	start := time.Now()
	n, err := s.Store.Get(key, offset, buf)
	return n, s.observe("get", start, int64(n), err)
}

func (s meteredStore) List(prefix, after string, limit int) ([]objectstore.Info, error) {
	start := time.Now()
	listed, err := s.Store.List(prefix, after, limit)
	return listed, s.observe("list", start, 0, err)
}

func (s meteredStore) Delete(key string) error {
	start := time.Now()
	return s.observe("delete", start, 0, s.Store.Delete(key))
}

func tierMetrics(to engine.Sink, shard *core.Shard) {
	s := shard.Tier()
	if !s.InUse {
		return
	}
	age := to.Gauge("tapedeck_backup_age_seconds",
		"How long the oldest change that is not in the backup has waited, in the groups that this node leads.", "data")
	age(s.MessagesAge.Seconds(), "messages")
	age(s.CursorsAge.Seconds(), "cursors")
	age(s.CatalogAge.Seconds(), "catalog")
	to.Gauge("tapedeck_object_store_up", "1 while the node can read and write the object store.")(engine.One(s.Available))
	to.Gauge("tapedeck_tier_cache_bytes", "Memory used for downloads from the object store.")(float64(s.CacheBytes))
	to.Counter("tapedeck_tier_cache_hits_total", "Indexes and blocks found in the cache.")(float64(s.CacheHits))
	to.Counter("tapedeck_tier_cache_misses_total",
		"Indexes and blocks that a read had to wait for.")(float64(s.CacheMisses))
	to.Counter("tapedeck_tier_uploaded_bytes_total", "Message bytes uploaded and verified.")(float64(s.UploadedBytes))
	to.Gauge("tapedeck_tier_pending_bytes",
		"Bytes of closed segments that this node has yet to upload.")(float64(s.PendingBytes))
	to.Counter("tapedeck_tier_failures_total",
		"Failed uploads, manifests and deletions. They are retried.")(float64(s.Failures))
	to.Counter("tapedeck_tier_lost_reads_total",
		"Reads that failed because an object is missing or corrupt.")(float64(s.LostReads))
	to.Gauge("tapedeck_tier_incomplete_partitions",
		"Partitions led by this node that lack an object, or have a corrupt one.")(float64(s.LackingObjects))
}
