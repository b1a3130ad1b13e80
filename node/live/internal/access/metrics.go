package access

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// register exports the state of access control. Without authentication all values are 0.
func (g *Guard) register(registry prometheus.Registerer) {
	factory := promauto.With(registry)
	registry.MustRegister(engine.Collector(g.collect))
	refusals := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "tapedeck_auth_refusals_total", Help: "Requests refused for their credential, permissions or quota.",
	}, []string{"reason"})
	for _, reason := range []string{"unauthenticated", "denied", "publish_quota", "consume_quota", "connection_quota"} {
		refusals.WithLabelValues(reason)
	}
	suppressed := factory.NewCounter(prometheus.CounterOpts{
		Name: "tapedeck_audit_suppressed_total", Help: "Audit records dropped by the rate limit.",
	})
	if g.auth != nil {
		g.auth.refusals, g.auth.suppressed = refusals, suppressed
	}
}

func (g *Guard) collect(to engine.Sink) {
	var age, lost, unfetched float64
	var auditFails, issuerFails bool
	if a := g.auth; a != nil {
		age, lost = time.Since(*a.synced.Load()).Seconds(), float64(a.audit.Failures())
		auditFails = a.audit.Failing()
		if a.oidc != nil {
			issuerFails = a.oidc.checkFetching()
			unfetched = float64(a.oidc.fetchFailures())
		}
	}
	to.Gauge("tapedeck_auth_enabled", "1 if this node requires authentication.")(engine.One(g.auth != nil))
	to.Gauge("tapedeck_auth_policy_age_seconds", "Time since the metadata leader confirmed this node's permissions.")(age)
	to.Counter("tapedeck_audit_write_failures_total", "Audit records lost because the log could not be written.")(lost)
	to.Counter("tapedeck_oidc_fetch_failures_total", "Failed attempts to get the keys of the OIDC issuer.")(unfetched)
	to.Gauge("tapedeck_audit_write_failing", "1 if the last audit record could not be written.")(engine.One(auditFails))
	to.Gauge("tapedeck_oidc_fetch_failing",
		"1 if the last attempt to get the keys of the OIDC issuer failed.")(engine.One(issuerFails))
}
