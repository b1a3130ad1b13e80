package metrics

import (
	"runtime/metrics"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// reportUsage reports how full each limit is, and the subscriptions that expire soon. It runs on the event loop.
func (m *Metrics) reportUsage(to engine.Sink, s *core.Shard) {
	var usage capacity.Usage
	var expiring expiry.Notices
	core.NoteUsage(s, &usage, &expiring)
	reportExpiring(to, expiry.Subscription, expiring)

	control := m.sources.Control
	usage.Note(capacity.ClientConnections, "", int64(control.Conns.Stats().Clients), int64(control.Budgets.ClientConns))
	usage.Note(capacity.Streams, "", control.Streams.Load(), int64(control.Budgets.Streams)*admission.StreamBytes)
	// Every waiting consumer holds a long poll, and those are refused before any other request.
	maxRequests := core.Config{Limits: control.Budgets.Core}.WithDefaults().Limits.Requests
	maxPolls := call.Room(maxRequests, &call.Pull{Wait: time.Second})
	usage.Note(capacity.LongPolls, "", m.sources.Engine.Stats().PendingRequests, int64(maxPolls))
	policy := call.PolicyOf(s.Catalog())
	for principal, connections := range control.Conns.Owned() {
		isBuiltin := strings.HasPrefix(principal, "file:") || strings.HasPrefix(principal, "node:")
		if isBuiltin {
			continue // no quota applies, not even the default one
		}
		quota := policy.QuotaOf(auth.Caller{Principal: principal})
		usage.Note(capacity.ConnectionQuota, principal, int64(connections), int64(quota.Connections))
	}
	if disk := m.sources.Engine.DiskUsage(); disk != nil {
		disk.Note(&usage)
	}
	noteMemory(&usage)

	used := to.Gauge("tapedeck_limit_used_ratio",
		"Used share of a limit, for the resource that has used the most.", "limit", "resource")
	for limit, use := range usage.All {
		used(use.Ratio, limit.String(), use.Resource)
	}
}

// noteMemory compares the memory that survived the last collection with the runtime's limit. The resident size would
// say nothing, because the collector lets garbage fill the rest.
func noteMemory(usage *capacity.Usage) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	usage.Note(capacity.Memory, "", int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64()))
}

func (m *Metrics) collectTokens(to engine.Sink) {
	reportExpiring(to, expiry.Token, m.sources.ExpiringTokens())
}

func reportExpiring(to engine.Sink, kind expiry.Kind, notices expiry.Notices) {
	left := to.Gauge("tapedeck_expires_in_seconds",
		"Time left to a token, client certificate or unused subscription that expires soon.", "kind", "name")
	for _, n := range notices {
		left(n.Left.Seconds(), string(kind), n.Name)
	}
}
