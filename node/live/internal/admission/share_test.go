package admission

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/node/live/internal/engine"
)

const mib = 1 << 20

// takeAll takes holds of one size until the budget refuses.
func takeAll(b *Budget, client string, size int) (holds []*Hold) {
	for {
		h := b.Hold(engine.Principal(client))
		if !h.Take(size) {
			return holds
		}
		holds = append(holds, h)
	}
}

func TestOneClientGetsTheLimitAndLeavesRoom(t *testing.T) {
	b := newBudget(32*mib, 4*mib)
	takeAll(b, "a", mib)
	if b.Load() != 28*mib {
		t.Errorf("large holds got %d bytes", b.Load())
	}
	takeAll(b, "a", SmallRequestBytes)
	if b.Load() != 32*mib {
		t.Errorf("small holds raised that to %d bytes", b.Load())
	}
	if !b.Hold(engine.Principal("b")).Take(2 * mib) {
		t.Error("another client was refused")
	}
	for i := range 1000 {
		takeAll(b, fmt.Sprint(i), 1<<10)
	}
	if b.Load() > 40*mib {
		t.Errorf("all clients together got %d bytes", b.Load())
	}
}

func TestGreedyClientsConvergeOnEqualShares(t *testing.T) {
	b := newBudget(32*mib, 4*mib)
	holds := map[string][]*Hold{}
	for range 200 {
		for _, client := range []string{"a", "b", "c"} {
			if len(holds[client]) > 0 {
				holds[client][0].Release()
				holds[client] = holds[client][1:]
			}
			holds[client] = append(holds[client], takeAll(b, client, mib/4)...)
		}
	}
	for client, h := range holds {
		if got := len(h) / 4; got < 9 || got > 12 {
			t.Errorf("%s has %d MiB", client, got)
		}
	}
}

func TestARefusalLimitsTheLargestClientForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(32*mib, 4*mib)
		holds, large := takeAll(b, "a", mib), b.Hold(engine.Principal("b"))
		if large.Take(12 * mib) {
			t.Fatal("12 MiB fit beside a full share")
		}
		for _, h := range holds { // a replaces each request that ends
			h.Release()
			takeAll(b, "a", mib)
		}
		if !large.Take(12 * mib) {
			t.Errorf("the retry was refused with %d bytes in use", b.Load())
		}
		large.Release()
		<-time.After(contentionPeriod) // virtual time
		if takeAll(b, "a", mib); b.Load() != 28*mib {
			t.Errorf("alone again, a has %d bytes", b.Load())
		}
	})
}

func TestWaitersOfOneClientKeepTheirOrderAndBlockNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(32*mib, 4*mib)
		holds := takeAll(b, "a", mib)
		holds[0].Release()
		first, second := b.Hold(engine.Principal("a")), b.Hold(engine.Principal("a"))
		ctx, giveUp := context.WithCancel(t.Context())
		go first.Await(ctx, 8*mib, 8*mib)
		synctest.Wait()
		granted := make(chan bool)
		go func() { granted <- second.Await(t.Context(), mib, mib) }()
		<-time.After(time.Second) // virtual time
		other := b.Hold(engine.Principal("b"))
		if second.Bytes() != 0 || !other.Await(t.Context(), mib, mib) {
			t.Error("a smaller waiter has overtaken")
		}
		other.Release()
		giveUp()
		if !<-granted || first.Bytes() != 0 {
			t.Errorf("after the first waiter left, it has %d bytes and the second %d", first.Bytes(), second.Bytes())
		}
	})
}

// A deadlock fails the bubble.
func TestHoldsThatGrowInPartsAllComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.IntRange(1, 7*mib), 1, 30).Draw(t, "quarters")
		clients := rapid.IntRange(1, 5).Draw(t, "clients")
		rapid.SyncTest(t, func(t *rapid.T) {
			b := newBudget(32*mib, 4*mib)
			var running sync.WaitGroup
			for i, quarter := range sizes {
				running.Go(func() {
					h := b.Hold(engine.Principal(fmt.Sprint(i % clients)))
					defer h.Release()
					for left := 4; left > 0; left-- {
						h.Await(context.Background(), quarter, left*quarter)
						if b.Load() > 40*mib {
							t.Errorf("%d bytes are in use", b.Load())
						}
						<-time.After(time.Duration(1+i%3) * time.Millisecond) // virtual time
					}
				})
			}
			running.Wait()
			if b.Load() != 0 || len(b.held)+len(b.queued)+len(b.waiters) != 0 {
				t.Errorf("left over: %+v", b)
			}
		})
	})
}

func TestClientsTakeTurnsAtSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, slots := New(Budgets{}), make(chan struct{}, 1)
		slots <- struct{}{}
		served := make(chan rune)
		for _, client := range "aaaab" {
			go func() {
				c.turns.acquire(engine.WithClient(t.Context(), engine.Principal(string(client))), slots)
				served <- client
			}()
			synctest.Wait()
		}
		order := ""
		for range 5 {
			<-slots
			order += string(<-served)
		}
		if order != "abaaa" || len(c.turns.lines) != 0 {
			t.Errorf("served %s, and %d lines remain", order, len(c.turns.lines))
		}
	})
}
