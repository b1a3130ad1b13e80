//go:build integration

package node_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/choice"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// cost is the work of all nodes. Allocations reveal copies of lists, which visit no replica.
type cost struct {
	visits   uint64 // of replicas
	bytes    uint64 // allocated
	requests uint64 // to the object store
}

// costCluster has two nodes. Per unit of scale it has 100 partitions, 100 subscriptions and 20 deleted topics.
type costCluster struct {
	*cluster
	total cost
	names []string
	costs map[string]cost
}

const costBackupInterval = 200 * time.Millisecond

func newCostCluster(t *testing.T, scale int) *costCluster {
	c := &costCluster{costs: map[string]cost{}}
	store := simstore.New()
	store.Request = func(_, _ string) { c.total.requests++ }
	c.cluster = newClusterOn(t, 2, core.Config{
		Timing:    core.Timing{BackupEvery: costBackupInterval},
		Placement: core.Placement{RepairAfter: time.Hour, Rack: "a"},
		Choice: func(site choice.Site) bool {
			if site == choice.GroupsReversed { // the shard asks before each visit
				c.total.visits++
			}
			return false
		},
	}, store)
	c.pass(2 * time.Second)
	c.admin(&call.UpdateRebalance{Pause: true})
	c.admin(&call.RegisterBroker{Node: "n1", Address: "n1:9092"})
	c.admin(&call.RegisterBroker{Node: "n2", Address: "n2:9092"})
	for i := range 20 * scale {
		topic := fmt.Sprint("kept", i)
		c.createTopic(topic, 5, 1)
		for j := range 5 {
			c.subscribe(topic, fmt.Sprint("s", j))
		}
		c.createTopic("deleted", 1, 1)
		c.admin(&call.DeleteTopic{Name: "deleted"})
	}
	c.pass(16 * costBackupInterval)
	return c
}

func (c *cluster) admin(req call.Request) {
	c.t.Helper()
	if _, err := c.call("n1", &call.Admin{Request: req}); err != nil {
		c.t.Fatalf("%T: %v", req, err)
	}
}

// subscribe creates a subscription that can expire, so that its coordinator holds it without a consumer.
func (c *costCluster) subscribe(topic, name string) {
	c.t.Helper()
	must[*call.CreateSubscriptionCallResult](c.t)(c.call("n1", &call.CreateSubscriptionCall{Topic: topic, Name: name,
		Settings: model.SubscriptionSettings{ExpireWhenUnusedIn: 24 * time.Hour}}))
}

// measure keeps the lowest cost of an operation's repetitions, because periodic work falls into some of them.
func (c *costCluster) measure(name string, operation func()) {
	var before, after runtime.MemStats
	c.total = cost{}
	runtime.ReadMemStats(&before)
	operation()
	c.pass(2 * time.Millisecond) // until the other node has applied it
	runtime.ReadMemStats(&after)
	c.total.bytes = after.TotalAlloc - before.TotalAlloc

	lowest, repeated := c.costs[name]
	if !repeated {
		c.names = append(c.names, name)
		lowest = c.total
	}
	c.costs[name] = cost{
		visits:   min(lowest.visits, c.total.visits),
		bytes:    min(lowest.bytes, c.total.bytes),
		requests: min(lowest.requests, c.total.requests),
	}
}

func (c *costCluster) measureChanges(round int) {
	admin := func(name string, req call.Request) { c.measure(name, func() { c.admin(req) }) }
	labels := call.Options{Labels: model.Labels{{Key: fmt.Sprint("k", round), Value: "v"}}}

	c.measure("open a producer", func() {
		if _, err := c.call("n1", &call.OpenProducerCall{Name: fmt.Sprint("p", round)}); err != nil {
			c.t.Fatal(err)
		}
	})
	c.measure("create a topic", func() { c.createTopic("t", 4, 1) })
	c.pass(30 * time.Millisecond) // its elections
	admin("update a topic", &call.UpdateTopic{Name: "t", Settings: model.TopicSettings{RetentionTime: time.Hour}})
	admin("label a topic", &call.WithOptions{Request: &call.UpdateTopic{Name: "t"}, Options: labels})
	c.measure("create a subscription", func() { c.subscribe("t", "s") })
	admin("update a subscription", &call.UpdateSubscription{Subscription: "t/s",
		Settings: model.SubscriptionSettings{MaxAttempts: 5, DeadLetterTopic: "kept0"}})
	c.measure("get a topic", func() { must[*call.GetTopicResult](c.t)(c.call("n1", &call.GetTopic{Name: "t"})) })
	c.measure("list its subscriptions", func() {
		must[*call.ListSubscriptionsResult](c.t)(c.call("n1", &call.ListSubscriptions{Topic: "t"}))
	})
	admin("add partitions", &call.UpdateTopic{Name: "t", Partitions: 8})
	c.pass(30 * time.Millisecond)
	admin("delete a subscription", &call.DeleteSubscription{Subscription: "t/s"})
	admin("pause rebalancing", &call.UpdateRebalance{Pause: true})

	catalog := c.nodes["n1"].host.Shard().Catalog()
	topic, _ := catalog.Topic("t")
	g, _ := catalog.Group(topic.Partitions[0])
	move := &call.MovePartition{Topic: "t", From: "n1", To: "n2"}
	if g.Replicas[0].Node == "n2" {
		move.From, move.To = move.To, move.From
	}
	admin("start a move", move)
	admin("unpin a topic", &call.UpdateRebalance{Pause: true, UnpinTopic: "t"})
	c.subscribe("t", "s")
	admin("delete a topic", &call.DeleteTopic{Name: "t", Force: true})

	c.createTopic("t", 4, 1)
	c.subscribe("t", "s")
	c.pass(30 * time.Millisecond)
	admin("detach a topic", &call.DetachTopic{Name: "t"})
	c.admin(&call.DeleteSubscription{Subscription: "t/s"})
}

// measureBackup counts only requests. Its time includes heartbeats, and the catalog's manifest is one object.
func (c *costCluster) measureBackup() {
	const name = "back up a deletion"
	c.createTopic("t", 4, 1)
	c.pass(16 * costBackupInterval)
	c.measure(name, func() {
		c.admin(&call.DeleteTopic{Name: "t"})
		c.pass(10 * costBackupInterval)
	})
	c.costs[name] = cost{requests: c.costs[name].requests}
}

// measureRestart divides by the scale, because a node must load all that it holds.
func (c *costCluster) measureRestart(scale uint64) {
	const name = "restart, per 100 partitions"
	c.crash("n2")
	c.measure(name, func() {
		c.start("n2")
		c.pass(time.Second)
	})
	c.divide(name, scale)
}

func (c *costCluster) divide(name string, scale uint64) {
	all := c.costs[name]
	c.costs[name] = cost{visits: all.visits / scale, bytes: all.bytes / scale, requests: all.requests / scale}
}

// measureMembership uses a third node that holds only the metadata. It must load all of that when it joins.
func (c *costCluster) measureMembership(scale uint64) {
	const join, rebuild = "join, per 100 partitions", "rebuild, per 100 partitions"
	admin := func(name string, req call.Request) { c.measure(name, func() { c.admin(req) }) }
	isMember := func() bool {
		meta, _ := c.nodes["n1"].host.Shard().Catalog().Group(model.MetaGroup)
		return len(meta.Replicas) == 3 && meta.Change.ID == 0
	}
	c.measure(join, func() {
		c.add("n3")
		c.until("n3 to join", isMember)
	})
	c.divide(join, scale)
	for range 3 {
		c.pass(100 * time.Millisecond)
		admin("drain an empty node", &call.DrainNode{Node: "n3"})
		admin("undo a drain", &call.DrainNode{Node: "n3", Undo: true})
		admin(rebuild, &call.RebuildNode{Node: "n3"})
		c.until("n3 to be rebuilt", isMember)
	}
	c.divide(rebuild, scale) // the gateway checks the quorum of every group first
	for range 3 {            // the pause keeps its vote, and so the node
		admin("start a removal", &call.RemoveNode{Node: "n3"})
	}
}

// A change costs what it changes. Run the test with -v for the table.
func TestIntegrationChangeCosts(t *testing.T) {
	run := func(scale int) *costCluster {
		c := newCostCluster(t, scale)
		for round := range 5 {
			c.measureChanges(round)
		}
		c.measureBackup()
		c.measureRestart(uint64(scale))
		c.measureMembership(uint64(scale))
		return c
	}
	small, large := run(1), run(10)

	var table strings.Builder
	fmt.Fprintf(&table, "%-28s %17s %21s %17s\n", "at 1x and 10x", "replica visits", "bytes allocated", "store requests")
	for _, name := range small.names {
		a, b := small.costs[name], large.costs[name]
		fmt.Fprintf(&table, "%-28s %8d %8d %10d %10d %8d %8d\n", name,
			a.visits, b.visits, a.bytes, b.bytes, a.requests, b.requests)
		grows := func(from, to, noise uint64) bool { return to > from+from/4+noise }
		if grows(a.visits, b.visits, 4) || grows(a.bytes, b.bytes, 2<<10) || grows(a.requests, b.requests, 2) {
			t.Errorf("%s: the cost grows from %+v to %+v", name, a, b)
		}
	}
	t.Log("\n" + table.String())
}
