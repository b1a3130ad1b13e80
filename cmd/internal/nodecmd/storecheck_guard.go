package nodecmd

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/disk/objectstore"
)

// retryInterval also lets the uploads that waited for a check share its outcome.
const retryInterval = time.Second

// storeGuard wraps a store that could not be checked at startup. Put runs the check, and fails until it has
// passed once. Other calls go through, so that a node can read from a full store and delete in it.
func storeGuard(store objectstore.Store, log *slog.Logger) objectstore.Store {
	return &guard{Store: store, check: newCheck(store, log)}
}

type guard struct {
	objectstore.Store
	check check

	mu      sync.Mutex
	checked time.Time // when the last check ended
	err     error
}

// Put implements objectstore.Store.
func (g *guard) Put(key string, body io.ReadSeeker, size int64) error {
	if err := g.ensureChecked(); err != nil {
		return err
	}
	return g.Store.Put(key, body, size)
}

func (g *guard) ensureChecked() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.checked.IsZero() || g.err != nil && time.Since(g.checked) >= retryInterval {
		g.err, g.checked = g.check.run(), time.Now()
		if errors.Is(g.err, objectstore.ErrExists) { // the caller would take it for success
			g.err = errors.New(g.err.Error())
		}
	}
	return g.err
}
