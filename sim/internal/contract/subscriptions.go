package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// cursorSnapshots fills a subscription's snapshots.
func cursorSnapshots(c *cluster) {
	const limit = 32
	c.start(1)
	c.subscribe("s", settings{Mode: c.anyMode()})
	name := func(i int) string { return fmt.Sprintf("s%02d", i) }
	for _, i := range c.rand.Perm(limit) {
		c.must(&call.Snapshot{Subscription: sub, Name: name(i)})
	}
	c.wait(time.Second) // for a checkpoint
	c.disrupt()
	c.refused(model.ResourceExhausted, &call.Snapshot{Subscription: sub, Name: name(limit)})
	listed := c.must(&call.ListSnapshots{Subscription: sub}).(*call.SnapshotsResult).Snapshots
	c.equal("snapshots", len(listed), limit)
	for i, s := range listed {
		c.equal("snapshot", s.Name, name(i))
	}
}

// blockedDeadLetters exhausts a message's attempts while its dead-letter topic is deleted or down.
func blockedDeadLetters(c *cluster) {
	c.start(1)
	create := &call.CreateTopic{Name: "dead", Settings: model.TopicSettings{Replicas: 1}}
	c.admin(create)
	c.subscribe("s", settings{Mode: c.anyMode(), MaxAttempts: 1, DeadLetterTopic: "dead"})
	c.refused("dead_letter_topic", &call.CreateSubscriptionCall{Topic: "dead", Name: "cycle",
		Settings: settings{MaxAttempts: 1, DeadLetterTopic: "t"}})
	c.mentions(c.refused(model.FailedPrecondition, admin(&call.DeleteTopic{Name: "dead"})).Message, sub)
	poison := batch.Message{Key: []byte("key"), Payload: []byte("poison"), Attributes: []batch.Attribute{{Name: "a"}}}
	c.must(publishTo(0, poison))
	if c.coin() {
		c.admin(&call.DeleteTopic{Name: "dead", Force: true})
	} else {
		c.Node(c.topic("dead").Partitions[0].Replicas[0]).Crash(config.LoseUnsynced)
	}
	m := c.member(sub)
	c.eventually("a delivery", func() bool { return len(m.pull()) > 0 })
	c.must(&call.Nack{Subscription: sub, Member: "m", Generation: m.last.Generation, Offsets: span(0, 1),
		Deliveries: m.deliveries(span(0, 1))})
	waiting := func() (count int) {
		for _, n := range c.Nodes {
			if n.Up {
				count += n.Host.Shard().Load().DeadLetters
			}
		}
		return count
	}
	c.eventually("the blocked dead letter is counted", func() bool { return waiting() == 1 })
	c.mentions(c.subscription().Partitions[0].Waits, "blocked")
	c.equal("cursor", c.subscription().Partitions[0].Cursor, 0)
	c.disrupt()
	c.admin(create)
	c.equal("deliveries after the last attempt", len(m.drain()), 0)
	c.equal("blocked dead letters", waiting(), 0)
	letters := c.read("dead")
	c.require(len(letters) == 1 && string(letters[0].Key) == "key" && string(letters[0].Payload) == "poison" &&
		slices.Contains(letters[0].Attributes, poison.Attributes[0]), "the dead letters are %+v", letters)
	c.checkIdle()
	c.deadLettersBetweenGaps()
}

// undecodableBatches stores a bad batch through nodes that do not verify, like the first release.
func undecodableBatches(c *cluster) {
	c.start(1, func(n *node.Config) { n.Core.Unpack = nil })
	c.admin(&call.CreateTopic{Name: "dead"})
	bad := c.rand.IntN(3)
	for i := range 3 {
		o := batch.Options{Compression: batch.S2, Pack: world.Compress}
		if i == bad {
			o.Pack = func(dst, raw []byte) []byte { return append(world.Compress(dst, raw), 0) }
		}
		c.must(&call.PublishBatch{Topic: "t", Batch: batch.Encode(c.messages(2), o)})
	}
	c.Configure = nil
	c.restart(c.Nodes...)
	c.subscribe("s", settings{Mode: c.anyMode(), MaxAttempts: 1 + c.rand.Uint32N(3), DeadLetterTopic: "dead",
		Filter: random.Pick(c.rand, "", "!has(attributes.a)")})
	m := c.member(sub)
	m.request.Wait = random.Pick(c.rand, 0, time.Second)
	c.equal("deliveries", m.drain(), slices.Delete(span(0, 6), 2*bad, 2*bad+2))
	letters := c.read("dead")
	c.equal("dead letters", len(letters), 2)
	c.mentions(fmt.Sprint(letters[0].Attributes), subscription.AttributeDecodeError)
	_, err := batch.Parse(slices.Concat(letters[0].Payload, letters[1].Payload))
	c.require(err == nil, "the dead letters do not add up to the stored batch: %v", err)
}

// deletionRaces deletes a subscription while every kind of request is in progress. All must end
// promptly, and none may affect the next subscription of that name.
func deletionRaces(c *cluster) {
	const count, window = 40, 25 * time.Millisecond
	c.start(1)
	c.publish(count)
	var stale *call.Ack
	for range 4 {
		c.subscribe("s", settings{Mode: c.anyMode()})
		m := c.member(sub)
		m.request.MaxMessages = count / 2
		c.equal("first deliveries", m.pull(), span(0, count/2))
		if stale != nil {
			c.refused(model.ReasonFenced, stale)
		}
		c.equal("snapshots", len(c.must(&call.ListSnapshots{Subscription: sub}).(*call.SnapshotsResult).Snapshots), 0)
		g := m.last.Generation
		stale = &call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: span(0, 1)}
		responses := []*response{c.send(c.anyNode(), admin(&call.DeleteSubscription{Subscription: sub}))}
		for i := range count {
			p := span(i/2, i/2+1)
			responses = append(responses, c.send(c.anyNode(), random.Pick[call.Client](c.rand,
				&call.Pull{Subscription: sub, Member: random.Pick[model.MemberID](c.rand, "m", ""), MaxMessages: 1,
					Wait: time.Second},
				&call.Ack{Subscription: sub, Member: "m", Generation: g, Offsets: p},
				&call.Nack{Subscription: sub, Member: "m", Generation: g, Offsets: p, Deliveries: m.deliveries(p)},
				&call.ExtendLease{Subscription: sub, Member: "m", Generation: g, Offsets: p, Deliveries: m.deliveries(p)},
				&call.Snapshot{Subscription: sub, Name: fmt.Sprint("s", i)},
				&call.GetSubscription{Subscription: sub},
				random.Pick[call.Client](c.rand, &call.Seek{Subscription: sub},
					&call.LeaveSubscription{Subscription: sub, Member: "m"}))))
			c.wait(c.rand.Between(0, window/count))
		}
		c.wait(2 * time.Second)
		for i, r := range responses {
			c.require(r.done && (r.err == nil || r.err.Code != model.Internal), "request %d: done=%t, %v", i, r.done, r.err)
		}
		c.refused(model.NotFound, stale)
	}
}

// rebalancing lets members join, restart and leave. The shares must stay even, and only the
// partitions of the member that joins or leaves may move.
func rebalancing(c *cluster) {
	c.start(1 + c.rand.Uint32N(8))
	c.subscribe("s", settings{AckDeadline: time.Second, SessionTimeout: 2 * time.Second})
	names := []model.MemberID{"a", "b", "c", "d"}
	started := map[model.MemberID]model.Wall{}
	pull := func(id model.MemberID, at model.Wall) call.Client {
		return &call.Pull{Subscription: sub, Member: id, Static: true, Started: at, PullSequence: 1}
	}
	before := c.subscription().Partitions
	for step := range model.Wall(12) {
		id, now := random.Pick(c.rand, names...), (step+1)*model.Wall(time.Minute)
		switch old := started[id]; {
		case old == 0:
			c.must(pull(id, now))
			started[id] = now
		case c.coin():
			c.must(&call.LeaveSubscription{Subscription: sub, Member: id})
			delete(started, id)
		default:
			c.must(pull(id, now))
			c.refused(model.ReasonFenced, pull(id, old))
			started[id], id = now, "nobody"
		}
		var after []call.SubscriptionPartition
		c.eventually("even shares", func() bool {
			for _, m := range names {
				if started[m] != 0 {
					c.must(&call.ExtendLease{Subscription: sub, Member: m})
				}
			}
			after = c.subscription().Partitions
			shares := map[model.MemberID]int{}
			for _, p := range after {
				shares[p.Owner]++
			}
			return len(started) == 0 || shares[""] == 0 && !slices.ContainsFunc(names, func(m model.MemberID) bool {
				least := len(after) / len(started)
				return started[m] != 0 && (shares[m] < least || shares[m] > least+1)
			})
		})
		for p := range after {
			from, to := before[p].Owner, after[p].Owner
			c.require(from == to || from == id || to == id, "%s joined or left, but partition %d moved from %q to %q",
				id, p, from, to)
		}
		before = after
	}
}
