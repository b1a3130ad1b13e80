package pusher

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/egress"
	"github.com/tapedeck/tapedeck/node/live/internal/admission"
	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

// scanInterval is how soon the workers follow a change of settings or leadership.
const scanInterval = 200 * time.Millisecond

// Config describes a node's push delivery.
type Config struct {
	Engine  *engine.Engine
	Control *admission.Control
	// Ask executes a call with the permissions and quota of a principal, or unrestricted if that is empty.
	Ask func(ctx context.Context, principal string, c call.Client, wait time.Duration) (call.ClientResult, *model.Error)
	// Dialer's allowlist is empty if push is off.
	Dialer             *egress.Dialer
	Connections, Bytes int // for all workers together
	Log                *slog.Logger
}

// Pusher is safe for concurrent use.
type Pusher struct {
	cfg     Config
	stop    context.CancelFunc
	running sync.WaitGroup
	pool    *pool
	idle    atomic.Int64 // workers that wait for messages

	mu      sync.Mutex
	runners map[model.SubscriptionID]*runner
	// reconciled is the list that the runners match, unless one has ended since.
	reconciled  []*model.Subscription
	runnerEnded bool

	// These belong to the shard's goroutine.
	version uint64
	all     []*model.Subscription // the push subscriptions of that catalog version
}

// Start starts delivery, unless push is off.
func Start(cfg Config) *Pusher {
	ctx, stop := context.WithCancel(cfg.Engine.Context())
	p := &Pusher{cfg: cfg, stop: stop, runners: map[model.SubscriptionID]*runner{}}
	p.pool = newPool(cfg.Connections, cfg.Bytes)
	if p.enabled() {
		p.running.Go(func() { p.run(ctx) })
		cfg.Engine.Go(p.running.Wait)
	}
	return p
}

func (p *Pusher) enabled() bool { return len(p.Allowlist()) > 0 }

// Allowlist returns the node's normalized allowlist.
func (p *Pusher) Allowlist() []string { return p.cfg.Dialer.Entries() }

// Stop ends delivery, and waits until the workers have settled their messages or ctx ends.
func (p *Pusher) Stop(ctx context.Context) {
	p.stop()
	if !p.enabled() {
		return
	}
	stopped := make(chan struct{})
	go func() {
		p.running.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-ctx.Done():
	}
}

func (p *Pusher) offText() string {
	return fmt.Sprintf("push is off on node %s; start every node with --push-allow", p.cfg.Engine.ID())
}

// CheckURL returns an error for a new endpoint that this node could never post to.
func (p *Pusher) CheckURL(endpoint model.PushURL) *model.Error {
	if err := (model.Push{URL: endpoint}).Validate(); err != nil {
		return err
	}
	switch u, err := parseURL(endpoint); {
	case err != nil:
		return model.Invalid("push.url", "%v", err)
	case !p.enabled():
		return model.Errorf(model.FailedPrecondition, "%s", p.offText())
	case !p.cfg.Dialer.MayPermit(u.Hostname()):
		return model.Errorf(model.FailedPrecondition, "--push-allow of node %s does not permit %v",
			p.cfg.Engine.ID(), endpoint)
	}
	return nil
}

// assigned returns the push subscriptions whose coordinator leads here, or false if ctx ends first.
func (p *Pusher) assigned(ctx context.Context) ([]*model.Subscription, bool) {
	var led []*model.Subscription
	if !p.cfg.Engine.Inspect(ctx, func(shard *core.Shard) {
		if catalog := shard.Catalog(); catalog != nil && catalog.DefinitionsVersion() > p.version {
			p.version, p.all = catalog.DefinitionsVersion(), nil
			for _, s := range catalog.Subscriptions() {
				if s.Settings.Push.URL != "" {
					p.all = append(p.all, new(*s))
				}
			}
		}
		for _, s := range p.all {
			if r := shard.Replica(s.Coordinator); r != nil && r.Leading() {
				led = append(led, s)
			}
		}
	}) {
		return nil, false
	}
	return led, true
}

func (p *Pusher) run(ctx context.Context) {
	ticker := time.NewTicker(scanInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if led, ok := p.assigned(ctx); ok {
			p.reconcile(ctx, led, p.cfg.Engine.ClusterID(ctx))
		}
	}
}

// reconcile stops the runners that are not wanted as they are. A subscription's next runner starts
// only after the previous one has ended.
func (p *Pusher) reconcile(ctx context.Context, led []*model.Subscription, cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// A new catalog version has new pointers, so an equal list has equal settings.
	if !p.runnerEnded && slices.Equal(led, p.reconciled) {
		return
	}
	p.reconciled, p.runnerEnded = led, false

	wanted := map[model.SubscriptionID]*model.Subscription{}
	for _, s := range led {
		if !s.Settings.Push.Restored {
			wanted[s.ID] = s
		}
	}
	shareOf := func(s *model.Subscription) share { return p.pool.share(s.Settings.Push.Concurrency, len(wanted)) }
	for id, r := range p.runners {
		if s := wanted[id]; s == nil || s.Settings != r.sub.Settings || shareOf(s) != r.share {
			r.stop()
		}
	}
	for id, s := range wanted {
		if p.runners[id] != nil {
			continue
		}
		ctx, stop := context.WithCancel(ctx)
		r := &runner{cfg: &p.cfg, sub: s, share: shareOf(s), pool: p.pool, idle: &p.idle, stop: stop}
		p.runners[id] = r
		p.running.Go(func() {
			defer stop()
			r.run(ctx, cluster)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.runners, id)
			p.runnerEnded = true
		})
	}
}
