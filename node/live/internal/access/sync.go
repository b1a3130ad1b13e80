package access

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// minSyncInterval limits the metadata barriers that unknown tokens can cause.
const minSyncInterval = 10 * time.Millisecond

// policySync is one read of the policy, shared by all requests that wait for it.
type policySync struct {
	done chan struct{}
	ok   bool
}

func newPolicySync() *policySync { return &policySync{done: make(chan struct{})} }

// awaitSync waits until the policy has all changes that were committed before the call.
func (a *authenticator) awaitSync(ctx context.Context) *model.Error {
	next := a.pending.Load()
	select {
	case a.syncNow <- struct{}{}:
	default:
	}
	select {
	case <-next.done:
		if next.ok {
			return nil
		}
	case <-ctx.Done():
	}
	return model.Reasoned(model.Unavailable, model.ReasonNoLeader, engine.DefaultRetry,
		"this node cannot verify the token without the metadata leader; use another node")
}

// Start registers the metrics and keeps the policy and the token files current until the engine ends.
func (g *Guard) Start(e *engine.Engine, registry prometheus.Registerer) {
	g.engine, g.log = e, g.cfg.Log.With("node", g.cfg.ID)
	g.register(registry)
	if g.auth == nil {
		g.engine.Go(g.warnIfUnenforced)
		return
	}
	g.engine.Go(g.syncPolicy)
	g.engine.Go(g.maintainAuth)
}

// syncPolicy reads the policy periodically and on demand. Each read also confirms the gateway's
// copy, so that requests do not wait for the metadata leader.
func (g *Guard) syncPolicy() {
	a := g.auth
	defer func() { close(a.pending.Load().done) }()
	ticker := time.NewTicker(min(time.Second, a.maxLag/4))
	defer ticker.Stop()
	for g.engine.Context().Err() == nil {
		current, began := a.pending.Swap(newPolicySync()), time.Now()
		result, _ := g.Ask(g.engine.Context(), &call.GetPolicy{}, 0)
		if policy, ok := result.(*auth.Policy); ok {
			a.policy.Store(policy)
			a.synced.Store(&began)
			a.closeInvalid()
			current.ok = true
		}
		close(current.done)
		select {
		case <-a.syncNow:
			time.Sleep(minSyncInterval - time.Since(began))
		case <-ticker.C:
		case <-g.engine.Context().Done():
		}
	}
}

// maintainAuth does the periodic work that must continue without a metadata leader.
func (g *Guard) maintainAuth() {
	a := g.auth
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for g.engine.Context().Err() == nil {
		for _, f := range a.files {
			changed, err := f.Load()
			if err != nil && !f.failing {
				g.log.Warn("cannot reload a token file in full", "error", err)
			}
			if f.failing = err != nil; changed {
				a.audit.Write(auditRecord{Event: auditChange, Action: "ReloadTokenFile", Detail: f.Path})
			}
		}
		a.closeInvalid()
		select {
		case <-ticker.C:
		case <-g.engine.Context().Done():
		}
		a.suppressed.Add(float64(a.audit.Flush()))
	}
}

// closeInvalid ends the watched sessions whose tokens have expired or were revoked.
func (a *authenticator) closeInvalid() {
	for key, cancel := range a.watched.Range {
		if s := key.(*session); s.withdrawn() || a.policy.Load().Verify(s.Caller, WallNow()) != nil {
			cancel.(context.CancelFunc)()
		}
	}
}

// SessionContext returns the context for a request that outlasts its authentication. It carries the
// request's session, and ends with the node or with the session's token. The caller must call release.
func (g *Guard) SessionContext(request context.Context) (ctx context.Context, release func()) {
	s := SessionOf(request)
	if s == nil {
		return engine.WithClient(g.engine.Context(), engine.ClientOf(request)), func() {}
	}
	ctx, cancel := context.WithCancel(s.attach(g.engine.Context()))
	g.auth.watched.Store(s, cancel)
	return ctx, func() {
		g.auth.watched.Delete(s)
		cancel()
	}
}

// warnIfUnenforced reports a node that was probably started without authentication by mistake.
func (g *Guard) warnIfUnenforced() {
	if g.engine.WaitReady(g.engine.Context()) != nil {
		return
	}
	result, _ := g.Ask(g.engine.Context(), &call.GetPolicy{}, 0)
	if policy, ok := result.(*auth.Policy); ok && len(policy.Tokens)+len(policy.Rules) > 0 {
		g.log.Warn("the cluster has tokens or permissions, but this node allows every request; set --admin-token-file")
	}
}

// AwaitPolicy applies the policy changes that are committed to this node's connections without delay.
func (g *Guard) AwaitPolicy(ctx context.Context) {
	if g.auth != nil {
		_ = g.auth.awaitSync(ctx) // the next periodic sync applies them otherwise
	}
}

// AuditJoins logs the nodes that are new in the catalog. It must run on the event loop.
func (g *Guard) AuditJoins(catalog call.Catalog) {
	if g.auth != nil {
		for _, join := range g.auth.members.update(catalog.Nodes()) {
			g.auth.audit.Write(join)
		}
	}
}
