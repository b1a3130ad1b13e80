package admission

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const (
	// SmallRequestBytes is the size up to which a hold may use a budget's reserve, so that bulk publishers cannot
	// lock out pulls, acks and small publishes.
	SmallRequestBytes = 64 << 10
	// contentionPeriod is how long a refusal limits the client that holds most. It covers the refused one's retry.
	contentionPeriod = time.Second
	// grantDelay combines the releases of a busy node into one pass over the waiters.
	grantDelay = time.Millisecond
)

// Budget divides bytes among clients by a dynamic threshold, as a network switch divides its buffer: a client may
// hold four times the bytes that remain free of 5/4 of the limit. One client thus gets exactly the limit, clients
// that all want more converge on equal shares, and a further client finds room without waiting for them.
//
// That room can be too small for a large request. After such a refusal the budget is contended, and a client that
// holds half of the limit gets no more.
type Budget struct {
	limit   int64
	reserve int64 // the part of limit that only small holds may use

	mu             sync.Mutex
	used           int64
	held           map[engine.Client]int64 // without zeros
	contendedUntil time.Time
	waiters        []*waiter             // in order of arrival
	queued         map[engine.Client]int // waiters that keep their order; without zeros
	grantScheduled bool
	isYielding     bool // a hold has yielded, and endContention is scheduled
}

func newBudget(limit, reserve int64) *Budget {
	return &Budget{limit: limit, reserve: reserve, held: map[engine.Client]int64{}, queued: map[engine.Client]int{}}
}

// Load returns the bytes in use.
func (b *Budget) Load() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Largest is the size of the largest hold that a client gets from an unused budget.
func (b *Budget) Largest() int { return int(b.limit - b.reserve) }

// Room returns the size of the largest hold that a client would get now.
func (b *Budget) Room(client engine.Client) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(0, b.room(client, b.limit-b.reserve))
}

// room solves held + room = 4 * (5/4 * limit - used - room).
func (b *Budget) room(client engine.Client, limit int64) int64 {
	return (5*limit - 4*b.used - b.held[client]) / 5
}

// Hold is the part of a budget that one request or response has. Its methods are safe for concurrent use.
type Hold struct {
	budget *Budget
	client engine.Client
	bytes  int64 // guarded by budget.mu
}

// Hold returns an empty hold.
func (b *Budget) Hold(client engine.Client) *Hold { return &Hold{budget: b, client: client} }

// fits reports whether h may grow by bytes, and notes contention if not. The caller holds mu.
func (h *Hold) fits(bytes int64, yields bool) bool {
	b := h.budget
	if b.used == h.bytes && b.reserve == 0 {
		return true // a response that exceeds the limit is sent when it is the only one
	}
	limit, small := b.limit, h.bytes+bytes <= SmallRequestBytes
	if !small {
		limit -= b.reserve
	}
	hasHalf := b.held[h.client]-h.bytes >= limit/2
	if bytes <= b.room(h.client, limit) {
		mustYield := yields && hasHalf && !small && time.Now().Before(b.contendedUntil)
		if mustYield && !b.isYielding {
			b.isYielding = true
			time.AfterFunc(time.Until(b.contendedUntil), b.endContention)
		}
		return !mustYield
	}
	if othersHoldHalf := b.used-b.held[h.client] >= limit/2; othersHoldHalf && !hasHalf {
		b.contendedUntil = time.Now().Add(contentionPeriod)
	}
	return false
}

// add changes the hold's size. The caller holds mu.
func (h *Hold) add(bytes int64) {
	b := h.budget
	h.bytes += bytes
	b.used += bytes
	b.held[h.client] += bytes
	if b.held[h.client] == 0 {
		delete(b.held, h.client)
	}
	if bytes < 0 {
		b.scheduleGrant()
	}
}

// Take adds bytes to the hold if they fit, and reports whether they did.
func (h *Hold) Take(bytes int) bool {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	if bytes > 0 && !h.fits(int64(bytes), true) {
		return false
	}
	h.add(int64(bytes))
	return true
}

// Fits reports whether Take would succeed now.
func (h *Hold) Fits(bytes int) bool {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	return h.fits(int64(bytes), true)
}

// Force adds bytes that cannot be refused any more.
func (h *Hold) Force(bytes int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.add(int64(bytes))
}

// Return gives back bytes, but no more than the hold has.
func (h *Hold) Return(bytes int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.add(-min(int64(bytes), h.bytes))
}

// Trim gives back all that exceeds bytes.
func (h *Hold) Trim(bytes int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.add(min(0, int64(bytes)-h.bytes))
}

// Release gives back everything. The hold can be used again.
func (h *Hold) Release() { h.Trim(0) }

// Bytes returns the size of the hold.
func (h *Hold) Bytes() int {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	return int(h.bytes)
}

// waiter is a call of Await.
type waiter struct {
	hold        *Hold
	bytes, need int64
	ordered     bool // see isOrdered
	granted     chan struct{}
}

// TakeInTurn is Await without the waiting.
func (h *Hold) TakeInTurn(bytes, need int) bool {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	return h.takeInTurn(int64(bytes), int64(need))
}

func (h *Hold) takeInTurn(bytes, need int64) bool {
	ordered := h.isOrdered(need)
	isNext := !ordered || h.budget.queued[h.client] == 0
	if !isNext || !h.fits(need, ordered) {
		return false
	}
	h.add(bytes)
	return true
}

// isOrdered is true for the first part of a large hold. Those of one client are granted in order of arrival, so
// that smaller ones cannot starve a larger one. Later parts must not queue: earlier waiters may need their bytes.
func (h *Hold) isOrdered(need int64) bool { return h.bytes == 0 && need > SmallRequestBytes }

// Await adds bytes to the hold as soon as need bytes would fit. It returns false if ctx ends first.
//
// A hold that grows in parts passes all that it still lacks as need. The hold that grew last can then always
// complete, so incomplete holds cannot deadlock.
func (h *Hold) Await(ctx context.Context, bytes, need int) bool {
	b := h.budget
	b.mu.Lock()
	if h.takeInTurn(int64(bytes), int64(need)) {
		b.mu.Unlock()
		return true
	}
	w := &waiter{hold: h, bytes: int64(bytes), need: int64(need), ordered: h.isOrdered(int64(need)),
		granted: make(chan struct{})}
	b.waiters = append(b.waiters, w)
	b.countQueued(w, 1)
	b.mu.Unlock()

	select {
	case <-w.granted:
		return true
	case <-ctx.Done():
		return !b.withdraw(w)
	}
}

// withdraw removes a waiter. It returns false if the waiter has been granted meanwhile.
func (b *Budget) withdraw(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiters, w)
	if i < 0 {
		return false
	}
	b.waiters = slices.Delete(b.waiters, i, i+1)
	b.countQueued(w, -1)
	b.scheduleGrant() // for those that were queued behind it
	return true
}

func (b *Budget) countQueued(w *waiter, change int) {
	if !w.ordered {
		return
	}
	b.queued[w.hold.client] += change
	if b.queued[w.hold.client] == 0 {
		delete(b.queued, w.hold.client)
	}
}

func (b *Budget) scheduleGrant() {
	if len(b.waiters) > 0 && !b.grantScheduled {
		b.grantScheduled = true
		time.AfterFunc(grantDelay, b.grant)
	}
}

// endContention serves the waiters that have yielded. No release may follow to do that.
func (b *Budget) endContention() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isYielding = false
	for _, w := range b.waiters {
		w.hold.fits(w.need, false) // one that is still refused renews the contention before others can overtake it
	}
	b.scheduleGrant()
}

// grant serves the waiters that fit.
func (b *Budget) grant() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grantScheduled = false
	blocked := map[engine.Client]bool{}
	b.waiters = slices.DeleteFunc(b.waiters, func(w *waiter) bool {
		client := w.hold.client
		if w.ordered && blocked[client] {
			return false
		}
		if !w.hold.fits(w.need, w.ordered) {
			if w.ordered && b.queued[client] > 1 {
				blocked[client] = true
			}
			return false
		}
		w.hold.add(w.bytes)
		b.countQueued(w, -1)
		close(w.granted)
		return true
	})
}
