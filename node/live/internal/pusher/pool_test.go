package pusher

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestTheSharesOfAllTurnsFitTheLimits(t *testing.T) {
	for _, connections := range []int{1, 100, 128, 2048} {
		p := newPool(connections, 8<<20)
		for workers := 1; workers <= 1000; workers++ {
			s := p.share(256, workers)
			turns := min(workers, connections/s.connections)
			if turns < min(workers, connections) || turns*s.bytes > 4<<20 {
				t.Fatalf("%d workers with %d connections: %d turns of %+v", workers, connections, turns, s)
			}
		}
	}
}

func TestMessagesBeyondAShareWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(2, 2000)
		a, b := &turn{pool: p, share: p.share(1, 2)}, &turn{pool: p, share: p.share(1, 2)}
		if !a.begin(t.Context(), 0) || !b.begin(t.Context(), 0) || !a.cover(1_000_000) {
			t.Fatal("a message of any size must fit if it is alone")
		}
		if !b.cover(500) || b.cover(501) {
			t.Fatal("the other worker must have exactly its share")
		}

		b.end()
		began := false
		go func() { began = b.begin(t.Context(), 600) }()
		if synctest.Wait(); began || p.queued.Load() != 1 {
			t.Fatal("the turn began without its memory")
		}
		a.cover(0)
		if synctest.Wait(); !began || !b.cover(600) {
			t.Fatal("the turn did not get the returned memory")
		}
	})
}

func TestCanceledWaitLeavesThePoolAsItWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(1, 2000)
		holder, waiter := &turn{pool: p, share: p.share(1, 1)}, &turn{pool: p, share: p.share(1, 1)}
		holder.begin(t.Context(), 0)
		wanted := p.whenWanted()
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-wanted // which tells a resting holder to end its turn
			cancel()
		}()
		if waiter.begin(ctx, 2000) {
			t.Fatal("two workers have the only connection")
		}
		waiter.end()
		if !holder.cover(2000) || p.waiters() != 0 || p.queued.Load() != 0 {
			t.Errorf("memory is missing, or %d and %d workers still wait", p.waiters(), p.queued.Load())
		}
	})
}
