package metrics

import (
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// WatchTLS registers the metrics of a node's certificates. public says whether it has one for clients.
func (m *Metrics) WatchTLS(c *tlsnet.Credentials, public bool) {
	m.watch(func(to engine.Sink) {
		s := c.Stats()
		expires := to.Gauge("tapedeck_tls_certificate_expiry_timestamp_seconds",
			"Unix time at which a certificate in use expires.", "certificate")
		expires(float64(s.Expiry.Unix()), "node")
		expires(float64(s.CAExpiry.Unix()), "ca")
		if public {
			expires(float64(s.PublicExpiry.Unix()), "public")
		}
		clients, authorities := tlsnet.Expiring(c)
		reportExpiring(to, expiry.ClientCertificate, clients)
		reportExpiring(to, expiry.ClientCA, authorities)
		to.Gauge("tapedeck_tls_reload_failing",
			"1 if the TLS files are unusable and their previous contents are in use.")(engine.One(s.ReloadFailing))
		to.Gauge("tapedeck_tls_plaintext_connections",
			"Open incoming connections that do not use TLS.")(float64(s.PlaintextConns))
		to.Counter("tapedeck_tls_handshake_failures_total",
			"Incoming TLS handshakes that failed.")(float64(s.HandshakeFailures))
	})
}
