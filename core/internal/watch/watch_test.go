package watch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/internal/audit"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	latency    = time.Millisecond
	tryTimeout = time.Second
)

var leaderNames = []model.NodeID{"a", "b", "c"}

// cluster is a watching node without replicas, and three nodes that replicate everything, in virtual time.
type cluster struct {
	grouptest.EmptyCatalog
	t         rapid.TB
	now       model.Mono
	events    []event
	watcher   *Watcher
	table     Table
	leaders   map[model.NodeID]*leader
	logs      []log // by group
	isDeleted bool  // all partitions are
	// delay returns how long a packet takes. It is lost if that is negative.
	delay func() time.Duration

	// follower is the watching node's replica of every partition, as the leaders see it.
	follower Follower

	calls   int
	pending map[uint64]func(call.Response, *model.Error)
}

type log struct {
	leader model.NodeID // empty: none
	end    model.Offset
}

type event struct {
	at  model.Mono
	run func()
}

type leader struct {
	c      *cluster
	table  Table
	server *Server
}

func newCluster(t rapid.TB, partitions int) *cluster {
	c := &cluster{t: t, leaders: map[model.NodeID]*leader{}, logs: make([]log, partitions),
		delay: func() time.Duration { return latency }, pending: map[uint64]func(call.Response, *model.Error){}}
	c.watcher = New(watching{c}, &c.table, nil)
	for _, name := range leaderNames {
		l := &leader{c: c}
		l.server = NewServer(l, &l.table, nil)
		c.leaders[name] = l
	}
	for g := range c.logs {
		c.set(g, log{leader: leaderNames[g%len(leaderNames)]})
	}
	return c
}

func (c *cluster) set(g int, to log) {
	c.logs[g] = to
	for _, name := range leaderNames {
		c.leaders[name].table.SetReplica(model.GroupID(g), Bounds{End: to.end, Led: name == to.leader})
		c.leaders[name].table.Wake()
	}
}

func (c *cluster) publish(g int) { c.set(g, log{c.logs[g].leader, c.logs[g].end + 1}) }

func (c *cluster) after(d time.Duration, run func()) {
	if d >= 0 {
		c.events = append(c.events, event{c.now.Add(d), run})
	}
}

func (c *cluster) run(d time.Duration) {
	for end, steps := c.now.Add(d), 0; ; steps++ {
		if steps == 100_000 {
			c.t.Fatalf("time stands still")
		}
		next := c.watcher.Next()
		for _, l := range c.leaders {
			next = min(next, l.server.Next())
		}
		for _, e := range c.events {
			next = min(next, e.at)
		}
		if next > end {
			c.now = end
			return
		}
		c.now = max(c.now, next)
		if i := slices.IndexFunc(c.events, func(e event) bool { return e.at <= c.now }); i >= 0 {
			e := c.events[i]
			c.events = slices.Delete(c.events, i, i+1)
			e.run()
		}
		c.watcher.Tick()
		c.table.Wake()
		for _, name := range leaderNames {
			c.leaders[name].server.Tick()
		}
	}
}

func (c *cluster) audit() *audit.Report {
	report := &audit.Report{}
	c.table.Wake()
	c.table.Audit(report, 0)
	c.watcher.Audit(report)
	for _, l := range c.leaders {
		l.table.Audit(report, len(c.logs))
		l.server.Audit(report)
	}
	if report.Inconsistent != "" {
		c.t.Fatalf("%s", report.Inconsistent)
	}
	return report
}

// wait waits at the ends of all logs, and returns where it stores the outcome.
func (c *cluster) wait() (*Waiter, *[]int) {
	positions := make([]Position, len(c.logs))
	for g, l := range c.logs {
		positions[g] = Position{model.GroupID(g), l.end}
	}
	var ready []int
	waiter, _ := c.watcher.Wait(positions, func(indexes []int) { ready = indexes })
	if waiter == nil {
		c.t.Fatalf("the watcher knows of messages that do not exist")
	}
	return waiter, &ready
}

func (c *cluster) end(ask uint64, resp call.Response, err *model.Error) {
	if done := c.pending[ask]; done != nil {
		delete(c.pending, ask)
		done(resp, err)
	}
}

func (c *cluster) Group(id model.GroupID) (*model.Group, bool) {
	return &model.Group{ID: id, Replicas: []model.Replica{{Node: "a"}, {Node: "b"}, {Node: "c"}}}, !c.isDeleted
}

func (l *leader) Follower(model.NodeID, model.GroupID) Follower { return l.c.follower }

func (l *leader) Now() model.Mono { return l.c.now }

func (l *leader) Leader(g model.GroupID) (model.NodeID, bool) {
	return l.c.logs[g].leader, l.c.logs[g].leader != ""
}

func (l *leader) Respond(_ model.NodeID, ask uint64, resp call.Response, err *model.Error) {
	l.c.after(l.c.delay(), func() { l.c.end(ask, resp, err) })
}

// watching implements Host.
type watching struct{ c *cluster }

func (w watching) Now() model.Mono                         { return w.c.now }
func (watching) Self() model.NodeID                        { return "self" }
func (w watching) Rand() uint64                            { return uint64(w.c.now) + uint64(w.c.calls) }
func (w watching) Catalog() call.Catalog                   { return w.c }
func (watching) Leader(model.GroupID) (model.NodeID, bool) { return "", false }
func (watching) Usable(model.NodeID) bool                  { return true }

func (w watching) Call(n model.NodeID, _ model.GroupID, req call.Request, done func(call.Response, *model.Error)) {
	c := w.c
	c.calls++
	ask, wait := uint64(c.calls), call.PropertiesOf(req).Wait()
	c.pending[ask] = done
	c.after(wait+tryTimeout, func() { c.end(ask, nil, model.Errorf(model.Unavailable, "no response")) })
	c.after(c.delay(), func() { c.leaders[n].server.Serve("self", ask, req) })
}

func TestIdleCallsDoNotGrowWithPartitionsOrRequests(t *testing.T) {
	for _, size := range []struct{ partitions, requests int }{{3, 1}, {10_000, 1}, {300, 50}} {
		c := newCluster(t, size.partitions)
		var ready *[]int
		for range size.requests {
			_, ready = c.wait()
		}
		c.run(pollWait / 2)
		before := c.calls
		c.run(10 * pollWait)
		if calls := c.calls - before; calls != 10*len(leaderNames) {
			t.Errorf("%+v: %d calls in ten polls", size, calls)
		}
		c.publish(size.partitions - 1)
		c.run(latency)
		if !slices.Equal(*ready, []int{size.partitions - 1}) {
			t.Errorf("%+v: a message woke %v", size, *ready)
		}
	}
}

func TestFollowerWakesRequestsWhileTheLeaderIsSilent(t *testing.T) {
	c := newCluster(t, 1)
	_, ready := c.wait()
	c.run(time.Second)
	c.table.SetReplica(0, Bounds{End: 1})
	c.table.Wake()
	if len(*ready) != 1 {
		t.Error("the request still waits")
	}
}

func TestWaitForADeletedPartitionCostsNothing(t *testing.T) {
	c := newCluster(t, 1)
	c.wait()
	c.run(time.Second)
	c.isDeleted = true
	c.set(0, log{})
	c.run(time.Minute)
	if left := c.audit().InProgress; len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestSyncWaitsForAllEarlierChanges(t *testing.T) {
	c := newCluster(t, 7*maxPartitionsPerCall)
	for g := range c.logs {
		c.watcher.Look(model.GroupID(g))
	}
	c.run(time.Second)
	for g := range c.logs {
		c.publish(g)
	}
	stale := -1
	c.watcher.Sync(c.watcher.Source(0), func() {
		stale = 0
		for g := 0; g < len(c.logs); g += len(leaderNames) {
			stale += audit.Count(c.watcher.Look(model.GroupID(g)).End == 0)
		}
	})
	c.run(20 * latency)
	if stale != 0 {
		t.Errorf("%d partitions were stale after the sync; -1: it never ended", stale)
	}
}

// After any faults, a waiter learns of the messages that it has waited for, and then everything is forgotten.
func TestNoWakeUpIsLost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const partitions = 4
		c := newCluster(t, partitions)
		delays := rapid.SampledFrom([]time.Duration{latency, latency, latency, 80 * latency, 3 * time.Second, -1})
		c.delay = func() time.Duration { return delays.Draw(t, "delay") }
		anyPartition, anyNode := rapid.IntRange(0, partitions-1), rapid.SampledFrom(leaderNames)
		waiting, syncs := map[*Waiter]Position{}, 0
		t.Repeat(map[string]func(*rapid.T){
			"wait": func(t *rapid.T) {
				g := anyPartition.Draw(t, "partition")
				at := Position{model.GroupID(g), c.logs[g].end}
				var waiter *Waiter
				waiter, _ = c.watcher.Wait([]Position{at}, func([]int) {
					if c.logs[g].end <= at.Offset {
						t.Fatalf("%+v is woken without a message", at)
					}
					delete(waiting, waiter)
				})
				waiting[waiter] = at
			},
			"sync": func(t *rapid.T) {
				g := model.GroupID(anyPartition.Draw(t, "partition"))
				if c.watcher.Look(g).State != Remote {
					return
				}
				source, end := c.watcher.Source(g), c.logs[g].end
				syncs++
				c.watcher.Sync(source, func() {
					syncs--
					if view := c.watcher.Look(g); view.State == Remote && c.watcher.Source(g) == source && view.End < end {
						t.Fatalf("after a sync, the log ends at %d instead of %d", view.End, end)
					}
				})
			},
			"publish": func(t *rapid.T) { c.publish(anyPartition.Draw(t, "partition")) },
			"elect": func(t *rapid.T) {
				g := anyPartition.Draw(t, "partition")
				c.set(g, log{rapid.OneOf(anyNode, rapid.Just[model.NodeID]("")).Draw(t, "leader"), c.logs[g].end})
			},
			"forget": func(t *rapid.T) { c.leaders[anyNode.Draw(t, "node")].server.Forget("self") },
			"run": func(t *rapid.T) {
				c.run(rapid.SampledFrom([]time.Duration{latency, 10 * latency, time.Second, 5 * time.Second}).Draw(t, "for"))
			},
			"": func(*rapid.T) { c.audit() },
		})

		c.delay = func() time.Duration { return latency }
		for g := range c.logs {
			c.set(g, log{anyNode.Draw(t, fmt.Sprint("last leader ", g)), c.logs[g].end + 1})
		}
		c.run(6 * time.Second)
		if len(waiting) > 0 || syncs > 0 {
			t.Fatalf("%d waits and %d syncs have not ended", len(waiting), syncs)
		}
		c.run(2*sweepInterval + pollWait + 2*sessionTimeout)
		if left := c.audit().InProgress; len(left) > 0 || len(c.table.partitions) > 0 {
			t.Fatalf("left behind: %v, and %d partitions", left, len(c.table.partitions))
		}
	})
}

func TestAFollowerGetsCommitNoticesInsteadOfReports(t *testing.T) {
	c := newCluster(t, 1)
	c.follower = Follower{Replicates: true, HasCommitted: true}
	c.wait()
	c.run(100 * time.Millisecond)
	calls := c.calls
	for range 5 {
		c.publish(0)
		c.run(100 * time.Millisecond)
		c.audit()
	}
	if getsNotices := c.leaders["a"].server.Watches("self", 0); !getsNotices || c.calls != calls {
		t.Errorf("five messages took %d calls; the node gets notices: %t", c.calls-calls, getsNotices)
	}
	c.run(pollWait)
	if end := c.watcher.Look(0).End; end != 5 {
		t.Errorf("after the end of the poll, the reported end is %d", end)
	}
}

func TestALateFollowerGetsAReport(t *testing.T) {
	c := newCluster(t, 1)
	c.follower = Follower{Replicates: true}
	_, ready := c.wait()
	c.run(100 * time.Millisecond)
	c.publish(0)
	c.run(followerPatience / 2)
	c.audit()
	if len(*ready) > 0 {
		t.Fatal("the report did not wait for the follower")
	}
	c.run(followerPatience + checkSlack)
	if len(*ready) != 1 {
		t.Error("the waiter has not learned of the message")
	}
}
