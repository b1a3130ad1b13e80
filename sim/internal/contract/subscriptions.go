package contract

import (
	"cmp"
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

// leases extends a lease beyond the ack deadline. It must end neither early nor much too late.
func leases(c *cluster) {
	c.extendLease(model.ModeOrdered)
	c.extendLease(model.ModeShared)
}

func (c *cluster) extendLease(mode model.Mode) {
	const deadline, extension = 2 * time.Second, 20 * time.Second
	c.start(1)
	c.subscribe("s", settings{Mode: mode, AckDeadline: deadline})
	c.publish(1)
	m := c.member(sub)
	held := m.pull()
	c.equal("first delivery", held, span(0, 1))
	request := call.ExtendLease{Subscription: sub, Member: "m", Generation: m.last.Generation, Offsets: held,
		Deliveries: m.deliveries(held)}
	var ends time.Duration
	for _, by := range []time.Duration{extension, random.Pick(c.rand, extension, extension/2, 0)} {
		request.Extension, ends = by, c.Loop.Now+cmp.Or(by, deadline)
		c.must(new(request))
	}
	c.wait(deadline * 3 / 4)
	c.disrupt()
	latest := max(ends, c.Loop.Now) + 2*deadline
	// In ordered mode, a new coordinator repeats a delivery without counting an attempt.
	for m.last.Ranges[0].Attempt < 2 {
		c.require(c.Loop.Now < latest, "the lease has not ended %v after its deadline", c.Loop.Now-ends)
		m.pull()
	}
	c.require(c.Loop.Now >= ends, "the lease ended %v early", ends-c.Loop.Now)
	c.equal("attempt", m.last.Ranges[0].Attempt, 2)
	m.ack(held)
	c.equal("lag", c.subscription().Partitions[0].Lag, 0)

	// A lease must also expire when no request wakes the coordinator.
	c.wait(2 * deadline)
	c.publish(1)
	group := c.subscription().Subscription.Coordinator
	c.equal("next delivery", m.pull(), span(1, 2))
	replica := c.anyNode().Host.Shard().Replica(group)
	c.wait(deadline / 2)
	before := replica.View().Commit
	c.wait(deadline)
	c.require(replica.View().Commit > before, "an idle coordinator did not record that a lease expired")
}

// cursorSnapshots fills a subscription's snapshots and seeks to them.
func cursorSnapshots(c *cluster) {
	const limit, length = 32, 9
	c.start(2)
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.publish(length)
	c.must(publishTo(1, c.messages(length)...))
	name := func(i int) string { return fmt.Sprintf("s%02d", i) }
	var cursors positions
	saved := make([]positions, limit)
	for _, i := range c.rand.Perm(limit) {
		cursors = positions{{Offset: model.Offset(c.rand.IntN(length + 1))}, {Partition: 1, Offset: model.Offset(i % length)}}
		c.must(&call.Seek{Subscription: sub, To: model.Start{Kind: model.StartOffsets}, Offsets: cursors})
		c.must(&call.Snapshot{Subscription: sub, Name: name(i)})
		saved[i] = slices.Clone(cursors)
	}
	seek := func(i int, only ...model.Partition) call.Client {
		return &call.Seek{Subscription: sub, To: model.Start{Kind: model.StartSnapshot}, Snapshot: name(i), Partitions: only}
	}
	c.refused(model.ResourceExhausted, &call.Snapshot{Subscription: sub, Name: name(limit)})
	c.must(&call.Snapshot{Subscription: sub, Name: name(limit - 1), Forget: true})
	c.refused(model.AlreadyExists, &call.Snapshot{Subscription: sub, Name: name(0)})
	c.wait(time.Second) // for a checkpoint
	c.disrupt()
	c.refused(model.NotFound, seek(limit-1), seek(limit))
	listed := c.must(&call.ListSnapshots{Subscription: sub}).(*call.SnapshotsResult).Snapshots
	c.equal("snapshots", len(listed), limit-1)
	for i, s := range listed {
		c.equal("snapshot", fmt.Sprint(s.Name, s.Cursors), fmt.Sprint(name(i), saved[i]))
		only := model.Partition(c.rand.IntN(2))
		c.must(seek(i, only))
		cursors[only] = saved[i][only]
		for p, got := range c.subscription().Partitions {
			c.equal("cursor after a seek", got.Cursor, cursors[p].Offset)
		}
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

// streams checks that a repeated pull repeats its response, and that a stream ends when
// another takes over its member.
func streams(c *cluster) {
	c.start(1)
	c.subscribe("s", settings{})
	c.publish(9)
	first, second := c.member(sub), c.member(sub)
	first.request.MaxMessages = 2
	for i := range 3 {
		c.equal("stream", first.pull(), span(2*i, 2*i+2))
		first.request.Follows = true
	}
	acked := c.rand.IntN(7)
	first.ack(span(0, acked))
	c.equal("second stream", second.pull(), span(acked, 9))
	first.request.PullSequence++
	c.refused(model.ReasonFenced, &first.request)
	c.publish(2)
	c.equal("next pull", second.pull(), span(9, 11))
	c.publish(2)
	second.request.PullSequence--
	c.equal("repeated pull", second.pull(), span(9, 11))
	c.restart(c.LeaderOf(c.subscription().Subscription.Coordinator))
	second.request.Follows = true
	second.request.PullSequence++
	c.refused(model.ReasonStreamEnded, &second.request)
	c.equal("reopened stream", c.member(sub).drain(), span(acked, 13))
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
