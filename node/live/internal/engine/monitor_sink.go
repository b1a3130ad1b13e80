package engine

import "github.com/prometheus/client_golang/prometheus"

// Sink takes the metrics of a scrape.
type Sink func(prometheus.Metric)

// Family adds a series to a metric, with a value for each of its labels.
type Family func(value float64, labels ...string)

// Gauge declares a gauge with the given labels.
func (s Sink) Gauge(name, help string, labels ...string) Family {
	return s.family(prometheus.GaugeValue, prometheus.NewDesc(name, help, labels, nil))
}

// Counter declares a counter with the given labels.
func (s Sink) Counter(name, help string, labels ...string) Family {
	return s.family(prometheus.CounterValue, prometheus.NewDesc(name, help, labels, nil))
}

func (s Sink) family(kind prometheus.ValueType, d *prometheus.Desc) Family {
	return func(value float64, labels ...string) { s(prometheus.MustNewConstMetric(d, kind, value, labels...)) }
}

// Collector reads metrics at each scrape. Unlike prometheus.CollectorFunc, it is not called at
// registration, when the node does not run yet.
type Collector func(Sink)

// Describe implements prometheus.Collector.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Collector) Collect(to chan<- prometheus.Metric) { c(func(m prometheus.Metric) { to <- m }) }

// One is 1 for yes.
func One(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
