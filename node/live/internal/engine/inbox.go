package engine

import "sync"

// inbox is what waits for the shard, and says whose the shard is: one's at a time.
//
// Whoever brings something while nobody has the shard gets it, and steps it there and
// then. What comes meanwhile waits for the loop's goroutine, to which the shard is passed
// in the end.
//
// Invariant: while nobody has the shard nothing waits.
type inbox struct {
	mu     sync.Mutex
	items  []item
	due    bool          // the shard's timer has run out
	taken  bool          // somebody has the shard
	closed bool          // nobody but the loop's goroutine gets it any more
	wake   chan struct{} // the shard is passed to the loop's goroutine
}

// newInbox is one whose shard is the loop's goroutine's: it has to be started.
func newInbox() *inbox { return &inbox{taken: true, wake: make(chan struct{}, 1)} }

// put leaves an item, unless nobody has the shard: then the caller has it, and the item.
func (b *inbox) put(it item) (mine bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.taken {
		b.taken = true
		return true
	}
	b.items = append(b.items, it)
	return false
}

// pass lets go of the shard, which is the loop's goroutine's if there is something to do
// or broken is set.
func (b *inbox) pass(broken bool) {
	if broken || !b.free() {
		b.wake <- struct{}{}
	}
}

// free gives the shard back; false: something is to be done first.
func (b *inbox) free() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taken = b.closed || b.due || len(b.items) > 0
	return !b.taken
}

// remind notes that the timer has run out, and says whether the caller has the shard now.
// Whoever has it otherwise passes it on.
func (b *inbox) remind() (mine bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.due = true
	mine = !b.taken
	b.taken = true
	return mine
}

// take is for the loop's goroutine while it has the shard. It gets what waits for a list
// that it has done with, and whether the timer has run out.
func (b *inbox) take(done []item) (items []item, due bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	items, due = b.items, b.due
	b.items, b.due = done[:0], false
	return items, due
}

// over says whether the inbox was closed.
func (b *inbox) over() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

// close passes the shard to the loop's goroutine for good, as soon as nobody has it.
func (b *inbox) close() {
	b.mu.Lock()
	b.closed = true
	idle := !b.taken
	b.taken = true
	b.mu.Unlock()
	if idle {
		b.wake <- struct{}{}
	}
}
