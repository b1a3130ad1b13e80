// Package metrics exports a live node's Prometheus metrics, and samples its health for the probes.
// A scrape omits the metrics of an event loop that does not respond in time.
package metrics
