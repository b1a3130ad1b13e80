package live

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core"
)

var (
	computeWaiting = prometheus.NewDesc("tapedeck_compute_jobs_waiting",
		"Filter, decompression and encoding jobs, and postponed reads, that wait for a worker.", nil, nil)
	computeStarted = prometheus.NewDesc("tapedeck_compute_jobs_total", "Jobs passed to compute workers.", nil, nil)
)

// computeCollector reports the shard's job queue.
type computeCollector struct{ loop *loop }

// Describe implements prometheus.Collector.
func (computeCollector) Describe(to chan<- *prometheus.Desc) {
	to <- computeWaiting
	to <- computeStarted
}

// Collect implements prometheus.Collector.
func (c computeCollector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var w core.WorkStats
	if c.loop.inspect(ctx, func() { w = c.loop.host.Shard().Work() }) {
		to <- prometheus.MustNewConstMetric(computeWaiting, prometheus.GaugeValue, float64(w.Waiting))
		to <- prometheus.MustNewConstMetric(computeStarted, prometheus.CounterValue, float64(w.Started))
	}
}
