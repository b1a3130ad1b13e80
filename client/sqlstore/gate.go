package sqlstore

import (
	"context"
	"sync"
)

// gate keeps the catch-up from calling the handler beside the subscriber, which limits its own concurrency. It is a
// readers-writer lock that is held for one message, and whose waits end with their contexts.
type gate struct {
	turn       chan struct{}
	deliveries sync.WaitGroup
}

// entry is gate.shared or gate.exclusive.
type entry func(context.Context) (leave func(), err error)

func newGate() *gate { return &gate{turn: make(chan struct{}, 1)} }

func (g *gate) takeTurn(ctx context.Context) error {
	select {
	case g.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *gate) endTurn() { <-g.turn }

// shared admits a delivery until it leaves or its context ends, because the subscriber may abandon a handler.
func (g *gate) shared(ctx context.Context) (leave func(), err error) {
	if err := g.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer g.endTurn()
	g.deliveries.Add(1)
	stop := context.AfterFunc(ctx, g.deliveries.Done)
	return func() {
		if stop() {
			g.deliveries.Done()
		}
	}, nil
}

// exclusive waits for the running deliveries, and holds new ones back.
func (g *gate) exclusive(ctx context.Context) (leave func(), err error) {
	if err := g.takeTurn(ctx); err != nil {
		return nil, err
	}
	g.deliveries.Wait() // their contexts derive from ctx
	return g.endTurn, nil
}
