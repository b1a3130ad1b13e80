package pusher

import (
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
