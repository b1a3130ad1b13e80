package apptest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

func TestSlowHandlersKeepTheirOrder(t *testing.T) {
	Run(t, Options{Nodes: 1, Seeds: 2}, func(t *testing.T, c *Cluster) {
		c.CreateTopic("t", 4, "s")
		var handled atomic.Int64
		for range 2 {
			c.Go(func(ctx context.Context, cl *client.Client) error {
				s, err := cl.Subscribe(ctx, "t/s")
				if err != nil {
					return err
				}
				return s.Run(ctx, func(context.Context, *client.Message) error {
					handled.Add(1)
					return nil
				})
			})
		}
		c.StartFaults(SlowHandlers, AppCrash)
		for i := range 200 {
			c.Publish("t", fmt.Sprint(i%8), fmt.Sprint(i))
			time.Sleep(100 * time.Millisecond)
		}
		c.Heal()
		c.AwaitAcked("t/s")
		c.handlers.mu.Lock()
		defer c.handlers.mu.Unlock()
		var slowest time.Duration
		for _, call := range c.handlers.calls["t/s"] {
			slowest = max(slowest, call.End-call.Start)
		}
		if count := len(c.handlers.calls["t/s"]); slowest < 50*time.Millisecond || int64(count) < handled.Load() {
			t.Errorf("%d of %d calls are recorded, and the slowest took %v", count, handled.Load(), slowest)
		}
	})
}

func TestWrongHandlerOrderFailsTheRun(t *testing.T) {
	run := func(play func(begin func(member string, offset uint64) (finish func()))) {
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
			c.CreateTopic("t", 1, "s")
			play(func(member string, offset uint64) func() {
				settled := c.observeHandler(c.ctx, clientinfo.HandlerCall{Subscription: "t/s", Member: member,
					Messages: []clientinfo.HandledMessage{{Offset: offset, Key: "k", KeepsOrder: true}}})
				time.Sleep(time.Second)
				return func() { settled(0, true) }
			})
		})
	}
	testrun.RunFailing(t, func() {
		run(func(begin func(string, uint64) func()) {
			finish := begin("a", 0)
			begin("b", 1)()
			finish()
		})
		run(func(begin func(string, uint64) func()) {
			begin("a", 0)()
			begin("a", 1)()
			begin("b", 0)()
		})
	}, "two members handle one key", "ends with an old value")
}
