package services

import (
	"context"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// reuseFor lets a list of many subscriptions ask the other nodes only once a second.
const reuseFor = time.Second

// refusalPeers has the refusals of the other nodes. The zero value is ready, and safe for concurrent use.
type refusalPeers struct {
	mu   sync.Mutex
	last *round
}

// round is one request to each node. Its other fields are set before done is closed.
type round struct {
	done  chan struct{}
	ended time.Time
	list  []*tapedeckv1.ConsumerRefusal
}

func (r *round) isOutdated() bool {
	select {
	case <-r.done:
		return time.Since(r.ended) >= reuseFor
	default:
		return false
	}
}

// List returns a recent result of fetch, which callers must not change, or nil if ctx ends first. Several callers can
// wait for one call of fetch, so that must have its own timeout.
func (p *refusalPeers) List(ctx context.Context,
	fetch func() []*tapedeckv1.ConsumerRefusal) []*tapedeckv1.ConsumerRefusal {
	r := p.currentRound(fetch)
	select {
	case <-r.done:
		return r.list
	case <-ctx.Done():
		return nil
	}
}

func (p *refusalPeers) currentRound(fetch func() []*tapedeckv1.ConsumerRefusal) *round {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last != nil && !p.last.isOutdated() {
		return p.last
	}
	r := &round{done: make(chan struct{})}
	p.last = r
	go func() {
		r.list = fetch()
		r.ended = time.Now()
		close(r.done)
	}()
	return r
}
