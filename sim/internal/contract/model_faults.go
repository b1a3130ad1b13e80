package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/sim/internal/refmodel"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

func (r *recorder) endCalls() {
	r.cancel(func(call.Client) bool { return true })
	r.run(patience, func() bool { return len(r.pending) == 0 })
}

// delayOneOperation delays one of the next packets or jobs, so that a request overlaps others in any of
// its steps. It returns the delay, which is within the model's slack.
func (r *recorder) delayOneOperation() time.Duration {
	const delay = refmodel.Slack * 2 / 5
	left := 1 + r.rand.IntN(8)
	r.Tap = func(op world.Operation) simdisk.Fate {
		hold := op.Node.DelayWork
		if op.Class == world.ClassSend && op.Object == "" { // a call, not a raft message
			hold = op.Node.DelaySend
		} else if op.Class != world.ClassCompute {
			return simdisk.Proceed
		}
		if left--; left == 0 {
			r.Loop.After(delay, hold().End)
		}
		return simdisk.Proceed
	}
	return delay
}

func extendsCatalog(q call.Client) bool {
	switch q := unwrapCaller(q).(type) {
	case *call.CreateSubscriptionCall:
		return true
	case *call.Admin:
		switch call.Unwrap(q.Request).(type) {
		case *call.CreateTopic, *call.UpdateTopic:
			return true
		}
	}
	return false
}

// seesExtensions reports whether a request must see every earlier extension of the catalog, at any node.
func seesExtensions(q call.Client) bool {
	switch q := unwrapCaller(q).(type) {
	case *call.Fetch:
		return q.Wait == 0 && !q.NoForward
	case *call.OpenProducerCall, *call.Seek, *call.Snapshot, *call.GetSubscription, *call.GetTopic, *call.ListTopics,
		*call.ListSubscriptions, *call.CreateSubscriptionCall:
		return true
	}
	return false
}

// sendPastStaleNode makes a change while one node hears nothing from the metadata leader, and then
// sends that node the next request that must not depend on that.
func (r *recorder) sendPastStaleNode(change call.Client) {
	r.endCalls()
	leader, stale := r.LeaderOf(model.MetaGroup), r.anyNode()
	if leader == nil || stale == leader || stale == r.LeaderOf(r.coordinator) {
		r.send(change)
		return
	}
	at := len(r.history.Disturbances)
	r.history.Disturbances = append(r.history.Disturbances, refmodel.Window{From: r.Loop.Now - refmodel.Slack})
	r.Net.Hold(leader.ID, stale.ID)
	released := false
	r.Loop.After(3*refmodel.Slack, func() { released = true; r.Net.Release(leader.ID, stale.ID) })
	calls := []*refmodel.Call{r.start(leader, change)}
	r.run(patience, func() bool { return calls[0].To != 0 })
	r.run(refmodel.Slack/5, nil)
	next := r.generator.Next(r.wall())
	if len(next) == 1 && seesExtensions(next[0]) {
		calls, next = append(calls, r.start(stale, next[0])), nil
	}
	last := calls[len(calls)-1]
	r.run(patience, func() bool { return released && last.To != 0 })
	r.run(refmodel.Slack, nil)
	r.awaitChange(last)
	r.awaitLeaders()
	r.history.Disturbances[at].To = r.Loop.Now
	r.send(next...)
}

// disturb injects a fault between requests, and heals it.
func (r *recorder) disturb() {
	r.endCalls()
	at := len(r.history.Disturbances)
	r.history.Disturbances = append(r.history.Disturbances, refmodel.Window{From: r.Loop.Now - refmodel.Slack})
	n := r.anyNode()
	leader := r.LeaderOf(r.coordinator)
	if leader != nil && r.rand.IntN(4) > 0 {
		n = leader
	}
	if n == leader {
		r.leaderLostAt = r.Loop.Now
	}
	down := r.rand.Between(0, 3*time.Second)
	others := slices.DeleteFunc(slices.Clone(r.Nodes), func(other *world.Node) bool { return other == n })
	switch r.rand.IntN(6) {
	case 0:
		r.leaderLostAt = r.Loop.Now
		for _, other := range others {
			other.Crash(r.DrawUnsynced(r.rand))
		}
		fallthrough
	case 1:
		n.Crash(r.DrawUnsynced(r.rand))
		r.run(down, nil)
	case 2:
		if n.Crash(r.DrawUnsynced(r.rand)); r.MayHarm(n) {
			n.Wipe()
		}
	case 3:
		n.Pause()
		r.run(down, nil)
		n.Resume()
		r.leaderLostAt = 0
	default:
		for _, other := range others {
			r.CutBoth(n.ID, other.ID)
		}
		r.run(down, nil)
		for _, other := range others {
			r.HealBoth(n.ID, other.ID)
		}
		r.leaderLostAt = 0
	}
	for _, n := range r.Nodes {
		if !n.Up {
			n.Start()
		}
	}
	for range 2 { // a former leader needs a heartbeat to learn of its successor
		r.run(time.Second/3, nil)
		r.awaitLeaders()
	}
	for start := r.Loop.Now; r.lagging() != ""; r.run(refmodel.Slack, nil) { // lost appends are resent late
		r.require(r.Loop.Now < start+patience, "after %v: %s", patience, r.lagging())
	}
	r.history.Disturbances[at].To = r.Loop.Now + time.Second/4
	r.run(time.Second/4+2*refmodel.Slack, nil) // with fewer timers in doubt, the model has far fewer states
}

// lagging names a group whose replicas differ, or that has not committed all its entries.
func (r *recorder) lagging() string {
	for _, n := range r.Nodes {
		for _, g := range n.Host.Shard().Replicas() {
			if v := n.Host.Shard().Replica(g).View(); v.Leading && v.Commit < v.Last {
				return fmt.Sprintf("group %d has not committed entry %d", g, v.Last)
			}
		}
	}
	return r.Diverging()
}

// replaceCluster loses all nodes once the latest changes are saved, and restores the backup in a new cluster.
func (r *recorder) replaceCluster() {
	r.endCalls()
	r.run(3*r.options.Timing.BackupEvery, nil)
	event := refmodel.Restore{At: r.Loop.Now, Ends: map[string][]model.Offset{},
		Subscriptions: map[string]refmodel.Assignment{}}
	r.restoreFrom(r.Objects.Store.Clone())
	for _, p := range r.must(&call.Restore{}).(*call.RestoreStatus).Partitions {
		r.require(p.Warning == "", "restore of %s/%d: %s", p.Topic, p.Partition, p.Warning)
		event.Ends[p.Topic] = append(event.Ends[p.Topic], p.End)
	}
	r.watchCluster()
	leader := r.LeaderOf(r.coordinator).Host.Shard()
	v := leader.Replica(r.coordinator).View()
	r.leaderTerm = v.Term
	v.Machine.(*subscription.Machine).Each(func(id model.SubscriptionID, s subscription.View) {
		t, _ := leader.Catalog().TopicByID(s.Topic)
		event.Subscriptions[s.Ref], event.Ends[s.Ref] = refmodel.Assignment{ID: id, View: s}, event.Ends[t.Name]
	})
	r.history.Restores = append(r.history.Restores, event)
	for _, q := range r.generator.Restored() {
		r.send(q)
	}
}
