package live

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/net/tlsnet"
	"github.com/tapedeck/tapedeck/node/live/internal/connlimit"
)

func (cfg *Config) loadCredentials() (err error) {
	if cfg.TLS == nil {
		return nil
	}
	if cfg.credentials, err = tlsnet.Load(*cfg.TLS, cfg.ID, cfg.Log.With("node", cfg.ID)); err != nil {
		return fmt.Errorf("TLS: %w", err)
	}
	return nil
}

func (n *Node) scheme() string {
	if n.cfg.TLS != nil {
		return "https://"
	}
	return "http://"
}

func (n *Node) connContext(ctx context.Context, conn net.Conn) context.Context {
	return n.conns.ConnContext(tlsnet.ConnContext(ctx, conn), conn)
}

// requireTLS refuses plaintext requests.
func (n *Node) requireTLS(next http.Handler) http.Handler {
	if n.cfg.credentials.AllowsPlaintext() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peerUpgrade := requestKind(r.URL.Path) == connlimit.Peer && r.Header.Get("Upgrade") != ""
		switch {
		case tlsnet.IdentityOf(r.Context()).Encrypted:
			next.ServeHTTP(w, r)
		case peerUpgrade: // peers of every release log a refusal of this form
			http.Error(w, "permission_denied: this node requires TLS", http.StatusForbidden)
		default:
			n.rejectRequest(w, r, model.Errorf(model.FailedPrecondition, "this node requires TLS: connect with https://"))
		}
	})
}

// watchCredentials starts reloading the TLS files and registers their metrics.
func (n *Node) watchCredentials() {
	c := n.cfg.credentials
	if c == nil {
		return
	}
	n.helpers.Go(func() { c.Watch(n.alive) })
	registry := prometheus.WrapRegistererWith(prometheus.Labels{"node": string(n.cfg.ID)}, n.metrics.registry)
	expiry := func(certificate string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{
			Name: "tapedeck_tls_certificate_expiry_timestamp_seconds", Help: "Unix time at which a certificate in use expires.",
			ConstLabels: prometheus.Labels{"certificate": certificate},
		}
	}
	if n.cfg.TLS.PublicCert != "" {
		registry.MustRegister(
			prometheus.NewGaugeFunc(expiry("public"), func() float64 { return float64(c.Stats().PublicExpiry.Unix()) }))
	}
	registry.MustRegister(
		prometheus.NewGaugeFunc(expiry("node"), func() float64 { return float64(c.Stats().Expiry.Unix()) }),
		prometheus.NewGaugeFunc(expiry("ca"), func() float64 { return float64(c.Stats().CAExpiry.Unix()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tapedeck_tls_reload_failing", Help: "1 if the TLS files are unusable and their previous contents are in use.",
		}, func() float64 {
			if c.Stats().ReloadFailing {
				return 1
			}
			return 0
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "tapedeck_tls_plaintext_connections", Help: "Open incoming connections that do not use TLS.",
		}, func() float64 { return float64(c.Stats().PlaintextConns) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "tapedeck_tls_handshake_failures_total", Help: "Incoming TLS handshakes that failed.",
		}, func() float64 { return float64(c.Stats().HandshakeFailures) }),
	)
}
