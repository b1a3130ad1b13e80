package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/internal/testkit/memdisk"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

func TestSeedFixesTheSchedule(t *testing.T) {
	t.Setenv("TAPEDECK_SEEDS", "")
	var schedules []string
	for _, seeds := range []uint64{1, 2} {
		Run(t, Options{Seeds: seeds, FaultInterval: time.Second / 4}, func(_ *testing.T, c *Cluster) {
			c.allowsNoFaults = true
			c.hasTraffic = true
			c.log.start = time.Now()
			c.StartFaults()
			time.Sleep(4 * time.Second)
			c.Heal()
			faults := c.log.faults()
			schedules = append(schedules, formatEvents(faults[:len(faults)-1], printedEvents))
		})
	}
	if schedules[0] != schedules[1] || schedules[1] == schedules[2] {
		t.Errorf("the schedules of seeds 1, 1 and 2 are:\n%s", strings.Join(schedules, "\n"))
	}
}

// Each fault must be noticeable: as a redelivery, or as a message that takes long to be acknowledged.
func TestEachFaultHasAnEffect(t *testing.T) {
	for kind := range injectors {
		needsOption := slices.Contains([]Fault{StoreErrors, CoordinatorChange, ForgottenProducer}, kind)
		if injectors[kind].waits || needsOption {
			continue // these have tests of their own
		}
		nodes := 1
		if kind == QuorumLoss || kind == SlowLink {
			nodes = 3
		}
		t.Run(string(kind), func(t *testing.T) {
			Run(t, Options{Nodes: nodes}, func(t *testing.T, c *Cluster) {
				var deliveries, troubles atomic.Int64
				c.CreateTopic("t", 2, "s")
				c.Go(func(ctx context.Context, cl *client.Client) error {
					s, err := cl.Subscribe(ctx, "t/s", client.WithTrouble(func(error) { troubles.Add(1) }))
					if err != nil {
						return err
					}
					return s.Run(ctx, func(context.Context, *client.Message) error {
						deliveries.Add(1)
						return nil
					})
				})
				var sent int64
				noticed := func() bool {
					start := time.Now()
					sent++
					c.Publish("t", fmt.Sprint(sent), "")
					c.AwaitAcked("t/s")
					switch {
					case kind == AppCrash:
						return deliveries.Load() > sent
					case slices.Contains([]Fault{ConnectionReset, LostResponses}, kind):
						return troubles.Load() > 0
					case kind == SlowLink:
						return time.Since(start) > 400*time.Millisecond
					}
					return time.Since(start) > time.Second
				}
				for range 5 {
					if noticed() {
						t.Fatal("a healthy cluster shows the effect")
					}
				}
				c.StartFaults(kind)
				for !noticed() {
					if sent > 1000 {
						t.Fatal("the fault has no effect")
					}
				}
				// The fault may have delayed only AwaitAcked, and a run in which it met no message is undecided.
				c.Publish("t", "last", "")
				c.AwaitAcked("t/s")
			})
		})
	}
}

func TestCheckerFindsALostWrite(t *testing.T) {
	files := testrun.RunFailing(t, func() {
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
			c.CreateTopic("orders", 1)
			c.Publish("orders", "", "lamp")
			c.Crash("n1")
			c.nodes[0].disk, c.admin = memdisk.New(c.random(streamDisks)), c.Client()
			c.Restart("n1")
			c.Heal()
			c.CreateTopic("orders", 1)
		})
	}, "lost write", "crash n1", "replay: TAPEDECK_SEEDS=1 go test", `story of orders "lamp"`,
		"published by admin: partition 0, offset 0", "sim/apptest --run '^TestCheckerFindsALostWrite$' --seeds 1")
	if !strings.Contains(files["history.jsonl"], `"publish"`) || !strings.Contains(files["cluster.log"], "node=n1") ||
		!strings.Contains(files["run.html"], `"orders \"lamp\""`) {
		t.Errorf("the saved files are %q", files)
	}
}

func TestMistakesAreReported(t *testing.T) {
	files := testrun.RunFailing(t, func() {
		for _, mistake := range []func(*Cluster){
			func(c *Cluster) { c.Crash("n7") },
			func(c *Cluster) { c.StartFaults("flood") },
			func(c *Cluster) { c.StartFaults(StoreErrors) },
			func(c *Cluster) { c.StartFaults(QuorumLoss) },
			func(c *Cluster) { c.Publish("missing", "", "") },
			func(c *Cluster) { _, _ = c.Client().NewProducer(c.Context(), "t") },
			func(c *Cluster) { c.AwaitAcked("t/s") },
		} {
			Run(t, Options{Nodes: 1, Timeout: 10 * time.Second}, func(_ *testing.T, c *Cluster) {
				c.CreateTopic("t", 1, "s")
				c.Publish("t", "", "unread")
				mistake(c)
			})
		}
		Run(t, Options{Nodes: 10}, nil)
	}, `unknown node "n7"`, `unknown fault "flood"`, "open a producer for missing", "close every producer",
		"did not finish within 10s", "unacknowledged messages: 1", "Nodes must be 1 to 9", "needs Options.ObjectStore",
		"needs at least two nodes")
	stacks := files["goroutines.txt"]
	if !strings.Contains(stacks, "Producer") || strings.Contains(stacks, "reportLeak") {
		t.Errorf("want only the leaked goroutines, got:\n%s", stacks)
	}
}

// net/http recovers panics, and the client's retry hides them.
func TestHandlerPanicFailsTheTest(t *testing.T) {
	testrun.RunFailing(t, func() {
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
			var panicked atomic.Bool
			c.history.calls = world.NewExternalRecorder(func(v batch.View) ([]batch.Message, error) {
				if !panicked.Swap(true) {
					panic("planted")
				}
				return c.history.decode(v)
			})
			c.CreateTopic("t", 1)
			c.Publish("t", "", "")
		})
	}, "a node panicked", "level=ERROR", "planted")
}
