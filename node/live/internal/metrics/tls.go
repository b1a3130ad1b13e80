package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

// WatchTLS registers the metrics of a node's certificates. public says whether it has one for clients.
func (m *Metrics) WatchTLS(c *tlsnet.Credentials, public bool) {
	registry := m.Registerer
	expiry := func(certificate string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{
			Name: "tapedeck_tls_certificate_expiry_timestamp_seconds", Help: "Unix time at which a certificate in use expires.",
			ConstLabels: prometheus.Labels{"certificate": certificate},
		}
	}
	if public {
		registry.MustRegister(
			prometheus.NewGaugeFunc(expiry("public"), func() float64 { return float64(c.Stats().PublicExpiry.Unix()) }))
	}
	registry.MustRegister(
		prometheus.NewGaugeFunc(expiry("node"), func() float64 { return float64(c.Stats().Expiry.Unix()) }),
		prometheus.NewGaugeFunc(expiry("ca"), func() float64 { return float64(c.Stats().CAExpiry.Unix()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tapedeck_tls_reload_failing", Help: "1 if the TLS files are unusable and their previous contents are in use.",
		}, func() float64 { return one(c.Stats().ReloadFailing) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tapedeck_tls_plaintext_connections", Help: "Open incoming connections that do not use TLS.",
		}, func() float64 { return float64(c.Stats().PlaintextConns) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "tapedeck_tls_handshake_failures_total", Help: "Incoming TLS handshakes that failed.",
		}, func() float64 { return float64(c.Stats().HandshakeFailures) }),
	)
}
