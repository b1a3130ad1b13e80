package admission

import (
	"context"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// unsizedSlots is the number of responses of one kind that are built at a time without a reservation.
	unsizedSlots = 4
	// unsizedPatience is how long one of them keeps its slot. A request that waits for an unavailable partition
	// must not block the others.
	unsizedPatience = 250 * time.Millisecond
)

// BeginUnsized waits for the turn of a response whose size is unknown until it is built, such as a listing. Without
// it, a burst of small requests would build all its responses before the budget could refuse the first.
//
// kind is one of a fixed set of names. The caller calls end once the response is charged, and may do so repeatedly.
func (c *Control) BeginUnsized(ctx context.Context, kind string) (end func(), err *model.Error) {
	entry, ok := c.unsized.Load(kind)
	if !ok {
		entry, _ = c.unsized.LoadOrStore(kind, make(chan struct{}, unsizedSlots))
	}
	slots := entry.(chan struct{})
	if !c.turns.acquire(ctx, slots) {
		return nil, model.Errorf(model.DeadlineExceeded, "the request ended while it waited for others of its kind")
	}
	release := sync.OnceFunc(func() { <-slots })
	stalled := time.AfterFunc(unsizedPatience, release)
	return func() {
		stalled.Stop()
		release()
	}, nil
}
