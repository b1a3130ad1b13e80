package access

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// register exports the state of access control. Without authentication all values are 0.
func (g *Guard) register(registry prometheus.Registerer) {
	factory := promauto.With(registry)
	enabled := factory.NewGauge(prometheus.GaugeOpts{
		Name: "tapedeck_auth_enabled", Help: "1 if this node requires authentication.",
	})
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "tapedeck_auth_policy_age_seconds", Help: "Time since the metadata leader confirmed this node's permissions.",
	}, func() float64 {
		if g.auth == nil {
			return 0
		}
		return time.Since(*g.auth.synced.Load()).Seconds()
	})
	refusals := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "tapedeck_auth_refusals_total", Help: "Requests refused for their credential, permissions or quota.",
	}, []string{"reason"})
	for _, reason := range []string{"unauthenticated", "denied", "publish_quota", "consume_quota", "connection_quota"} {
		refusals.WithLabelValues(reason)
	}
	suppressed := factory.NewCounter(prometheus.CounterOpts{
		Name: "tapedeck_audit_suppressed_total", Help: "Audit records dropped by the rate limit.",
	})
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "tapedeck_audit_write_failures_total", Help: "Audit records lost because the log could not be written.",
	}, func() float64 {
		if g.auth == nil {
			return 0
		}
		return float64(g.auth.audit.Failures())
	})
	factory.NewCounterFunc(prometheus.CounterOpts{
		Name: "tapedeck_oidc_fetch_failures_total", Help: "Failed attempts to get the keys of the OIDC issuer.",
	}, func() float64 {
		if g.auth == nil || g.auth.oidc == nil {
			return 0
		}
		return float64(g.auth.oidc.FetchFailures())
	})
	if g.auth != nil {
		enabled.Set(1)
		g.auth.refusals, g.auth.suppressed = refusals, suppressed
	}
}
