package contract

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

const (
	// distantDelay outlasts the contract, but not a wrong clock's step.
	distantDelay  = 50 * time.Hour
	maxScheduled  = 500
	watchInterval = 20 * time.Millisecond
	// clockLag bounds how old a node's reading of another's clock is.
	clockLag = 5 * time.Millisecond
)

// scheduled is the model of one scheduled message.
type scheduled struct {
	id                string
	notBefore, stored model.Wall
	due               model.Wall // 0: unknown, after a retry
	distant, canceled bool
	maybeCanceled     bool
}

// scheduleRun is the state of the scheduledMessages contract. Its topic has one partition.
type scheduleRun struct {
	*cluster
	producer *call.OpenProducerCallResult
	sequence model.Sequence
	messages map[string]*scheduled // by payload
	visible  []model.Wall          // by offset: when any replica first had the message
	wrong    *world.Node           // its clock is off by step
	step     time.Duration
}

// scheduledMessages schedules and cancels messages while leaders fail and one clock is wrong. Each
// must appear once, in order and never early, and the distant ones must survive compactions and a restore.
func scheduledMessages(c *cluster) {
	l := &c.options.Limits
	l.ScheduleBytes, l.MaxScheduled = random.Pick(c.rand, 300, 2<<10, 8<<10, 0), maxScheduled
	l.TransferBytes, l.BackgroundReads = l.ScheduleBytes/2, 1 // releases and copies compete
	l.SegmentBytes, l.SegmentAge = 2<<10, 5*time.Second
	c.options.Harm.MixedSettings = 0
	if c.coin() {
		c.options.Objects.Latency = 10 * time.Millisecond
	}
	c.start(1)
	r := &scheduleRun{cluster: c, producer: c.openProducer("p"), messages: map[string]*scheduled{}}
	r.watch()
	r.schedule(10, nil)
	for range 12 {
		random.Pick(c.rand, r.scheduleUnderFault, r.scheduleUnderFault, r.cancel, r.stepClock, func() {
			r.failLeader(random.Pick(c.rand, "t", model.StagingName("t")))
		})()
		c.wait(c.rand.Between(0, time.Second))
	}
	r.awaitRelease()
	r.checkPunctual()
	r.correctClock()
	r.checkList()
	r.checkRefusals()
	if c.Objects.Store != nil {
		r.replaceCluster()
		r.checkList()
		r.cancel()
	}
	c.advanceClocks(distantDelay + time.Hour)
	for _, m := range r.messages { // order: independent updates
		m.distant = false
	}
	r.awaitRelease()
	c.eventually("the staging log is empty", func() bool {
		log := r.log(model.StagingName("t"))
		return log != nil && log.LogStart() == log.Next()
	})
	r.checkDeletion()
}

// leaderOf returns the node that leads a topic's first partition, or nil.
func (c *cluster) leaderOf(topic string) (*world.Node, model.GroupID) {
	if catalog := c.anyNode().Host.Shard().Catalog(); catalog != nil {
		if t, ok := catalog.Topic(topic); ok {
			return c.LeaderOf(t.Partitions[0]), t.Partitions[0]
		}
	}
	return nil, 0
}

func (c *cluster) log(topic string) *partition.Machine {
	if n, g := c.leaderOf(topic); n != nil {
		return n.Host.Shard().Replica(g).Machine().(*partition.Machine)
	}
	return nil
}

// watch records when offsets become visible, for as long as the current world runs.
func (r *scheduleRun) watch() {
	w, group := r.World, r.topic("t").Topic.Partitions[0]
	var look func()
	look = func() {
		for _, n := range w.Nodes {
			if n.Up && n.Host.Shard().Replica(group) != nil {
				for n.Host.Shard().Replica(group).Machine().(*partition.Machine).Next() > model.Offset(len(r.visible)) {
					r.visible = append(r.visible, r.TrueTime())
				}
			}
		}
		w.Loop.After(watchInterval, look)
	}
	look()
}

// failLeader crashes or isolates the leader of a topic's first partition, and heals the fault.
func (c *cluster) failLeader(topic string) {
	n, _ := c.leaderOf(topic)
	if n == nil {
		return
	}
	if c.coin() {
		n.Crash(c.DrawUnsynced(c.rand))
		c.wait(c.rand.Between(0, 3*time.Second))
		c.startNodes()
		return
	}
	c.eachLink(n, c.CutBoth)
	c.wait(c.rand.Between(time.Second, 4*time.Second))
	c.eachLink(n, c.HealBoth)
	c.settle()
}

// failLeaderInTransfer fails the leader of a topic or of "t" soon after the next transfer has begun.
func (c *cluster) failLeaderInTransfer(topic string) {
	if n, g := c.leaderOf(topic); n != nil {
		log := n.Host.Shard().Replica(g).Machine().(*partition.Machine)
		before := log.Usage().TransferredMessages
		c.Run(3*time.Second, func() bool { return log.Usage().TransferredMessages > before })
		c.wait(c.rand.Between(0, 8*time.Millisecond))
	}
	c.failLeader(random.Pick(c.rand, topic, topic, "t"))
}

func (r *scheduleRun) scheduleUnderFault() {
	r.schedule(1+r.rand.IntN(35), nil)
	r.failLeaderInTransfer(model.StagingName("t"))
}

// schedule stores messages with the given delay or a random due time, and retries until it knows their IDs.
func (r *scheduleRun) schedule(n int, delay *time.Duration) {
	q := &call.Schedule{Topic: "t", Producer: r.producer.ID, Epoch: r.producer.Epoch, Sequence: r.sequence}
	models := make([]*scheduled, n)
	for i, message := range r.cluster.messages(n) {
		d := random.Pick(r.rand, 0, time.Second, r.rand.Between(0, 3*time.Second), r.rand.Between(0, 20*time.Second),
			r.rand.Between(0, 20*time.Second), distantDelay)
		m := call.ScheduledMessage{Message: message, Delay: d}
		if delay != nil {
			d, m.Delay = *delay, *delay
		} else if r.coin() {
			m.Due, m.Delay = r.TrueTime()+model.Wall(d), 0
		}
		models[i] = &scheduled{notBefore: r.TrueTime() + model.Wall(d), distant: d == distantDelay}
		q.Messages, r.messages[string(m.Payload)] = append(q.Messages, m), models[i]
	}
	var result *call.ScheduleResult
	r.eventually("the messages are scheduled", func() bool {
		got := r.try(q)
		r.require(got.err == nil || got.err.Retryable(), "scheduling failed: %v", got.err)
		result, _ = got.result.(*call.ScheduleResult)
		return got.err == nil
	})
	r.sequence += model.Sequence(n)
	for i, m := range models {
		if m.id, m.stored = result.IDs[i], r.TrueTime(); !result.Duplicate {
			m.due = result.Times[i]
		}
	}
}

func (r *scheduleRun) payloads() []string { return slices.Sorted(maps.Keys(r.messages)) }

// cancel cancels a fifth of all messages, whatever their state.
func (r *scheduleRun) cancel() {
	q, byID := &call.CancelScheduled{Topic: "t", IDs: []string{"1-0-0"}}, map[string]*scheduled{}
	for _, payload := range r.payloads() {
		if m := r.messages[payload]; r.rand.IntN(5) == 0 {
			q.IDs, byID[m.id] = append(q.IDs, m.id), m
		}
	}
	pending := r.send(r.anyNode(), q)
	if r.rand.IntN(4) == 0 {
		r.wait(r.rand.Between(0, 6*time.Millisecond))
		r.failLeader(model.StagingName("t"))
	}
	unknown := r.await(pending).err != nil
	for ; pending.err != nil; pending = r.try(q) {
		r.require(pending.err.Retryable(), "canceling failed: %v", pending.err)
	}
	canceled := pending.result.(*call.CancelScheduledResult).Canceled
	for _, id := range q.IDs[1:] {
		m, now := byID[id], slices.Contains(canceled, id)
		r.require(!now || !m.canceled, "%s was canceled twice", id)
		r.require(now || m.canceled || unknown || m.maybeCanceled || r.TrueTime() >= m.notBefore-model.Wall(clockLag),
			"%s is pending, but was not canceled", id)
		m.canceled, m.maybeCanceled = m.canceled || now || m.distant, m.maybeCanceled || unknown
	}
	r.require(!slices.Contains(canceled, q.IDs[0]), "an ID of another topic canceled a message")
}

// stepClock makes one clock wrong. After a restart, its node cannot know that.
func (r *scheduleRun) stepClock() {
	r.correctClock()
	if r.wrong, _ = r.leaderOf(model.StagingName("t")); r.wrong == nil || r.rand.IntN(3) == 0 {
		r.wrong = r.anyNode()
	}
	r.step = random.Pick(r.rand, 2*distantDelay, 2*distantDelay, -2*distantDelay, 3*time.Second, -3*time.Second)
	if r.wrong.JumpClock(r.step); r.coin() {
		r.restart(r.wrong)
	}
}

func (r *scheduleRun) correctClock() {
	if r.wrong != nil {
		r.wrong.JumpClock(-r.step)
		r.restart(r.wrong)
		r.wrong = nil
		r.wait(time.Second)
	}
}

func (r *scheduleRun) list() (all []call.ScheduledMessage, pending uint64) {
	q := call.ListScheduled{Topic: "t", MaxMessages: random.Pick[uint32](r.rand, 0, 7)}
	for {
		page := r.must(new(q)).(*call.ListScheduledResult)
		if all, q.From = append(all, page.Messages...), page.Next; page.Next == 0 {
			return all, page.Pending
		}
	}
}

func (r *scheduleRun) distant() (ids []string) {
	for _, payload := range r.payloads() {
		if m := r.messages[payload]; m.distant && !m.canceled {
			ids = append(ids, m.id+" "+payload)
		}
	}
	return slices.Sorted(slices.Values(ids))
}

// awaitRelease waits until only the distant messages are pending, and checks the topic against the model.
func (r *scheduleRun) awaitRelease() {
	r.eventually("the due messages are released", func() bool {
		page := r.must(&call.ListScheduled{Topic: "t", MaxMessages: 1}).(*call.ListScheduledResult)
		return int(page.Pending) <= len(r.distant())
	})
	r.settle()
	r.wait(2 * time.Second) // for the last transfer
	seen, previous := map[string]bool{}, &scheduled{}
	for offset, got := range r.read("t") {
		payload := string(got.Payload)
		m := r.messages[payload]
		r.require(m != nil && !m.canceled, "%s was released although it was canceled", payload)
		r.require(!seen[payload], "%s was released twice", payload)
		early := time.Duration(m.notBefore - r.visible[offset])
		r.require(early <= clockLag, "%s was released %v early", payload, early)
		overtaken := m.due != 0 && m.stored < previous.due &&
			(m.due < previous.due || m.due == previous.due && m.stored < previous.stored)
		r.require(!overtaken, "%s was released after %s, which was due later", m.id, previous.id)
		seen[payload], previous = true, m
	}
	for _, payload := range r.payloads() {
		m := r.messages[payload]
		r.require(seen[payload] || m.distant || m.canceled || m.maybeCanceled, "%s (%s) was lost", payload, m.id)
	}
}

// checkPunctual requires a prompt release in a cluster whose only fault may be a wrong clock.
func (r *scheduleRun) checkPunctual() {
	const delay = 2 * time.Second
	before, slack := len(r.visible), time.Second
	if r.wrong != nil && r.step == 3*time.Second { // the delay counts from a clock that is slightly ahead
		slack += r.step
	}
	r.settle()
	r.wait(10 * time.Second) // leaders return to their preferred nodes
	r.schedule(1, new(delay))
	r.wait(delay + slack)
	r.equal("messages released on time", len(r.visible)-before, 1)
}

func (r *scheduleRun) checkList() {
	listed, pending := r.list()
	var got []string
	for _, m := range listed {
		got = append(got, m.ID+" "+string(m.Payload))
	}
	r.equal("pending messages", slices.Compact(slices.Sorted(slices.Values(got))), r.distant())
	r.equal("count of pending messages", pending, len(r.distant()))
}

func (r *scheduleRun) checkRefusals() {
	request := func(n int, due model.Wall, delay time.Duration) *call.Schedule {
		return &call.Schedule{Topic: "t", Messages: slices.Repeat([]call.ScheduledMessage{{Due: due, Delay: delay}}, n)}
	}
	const tooFar = model.MaxScheduleAhead + time.Minute
	r.refused(model.ResourceExhausted, request(maxScheduled+1-len(r.distant()), 0, 0))
	r.refused("messages[0]", request(1, 0, tooFar), request(1, r.TrueTime()+model.Wall(tooFar), 0))
	r.refused("messages", request(0, 0, 0))
	r.refused("ids", &call.CancelScheduled{Topic: "t", IDs: []string{"17"}}, &call.CancelScheduled{Topic: "t"})
	r.refused("topic", &call.Fetch{Topic: model.StagingName("t")}, admin(&call.DeleteTopic{Name: model.StagingName("t")}))
	r.equal("topics", len(r.must(&call.ListTopics{}).(*call.ListTopicsResult).Topics), 1)
}

// restoreBackup waits for a complete backup, loses all nodes, and restores it in a new cluster.
func (c *cluster) restoreBackup() {
	c.eventually("all messages are uploaded", func() bool {
		return !slices.ContainsFunc(c.anyNode().Host.Shard().Catalog().Topics(), func(t *model.Topic) bool {
			log := c.log(t.Name)
			return log == nil || log.TieredEnd() < log.Next()
		})
	})
	c.eventually("the backup is current", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *world.Node) bool {
			return n.Host.Shard().Tier().PendingBytes > 0 || n.Host.Shard().Tier().BackupsBehind > 0
		})
	})
	c.restoreFrom(c.Objects.Store.Clone())
}

// restoreFrom restores a backup in a new cluster.
func (c *cluster) restoreFrom(backup *simstore.Store) {
	c.create()
	c.Objects.Attach(backup)
	c.Objects.Restored = true
	c.startNodes()
	err := c.restore(0)
	c.require(err == nil, "restore: %v", err)
	c.settle()
}

func (r *scheduleRun) replaceCluster() {
	r.restoreBackup()
	r.watch()
	r.producer, r.sequence = r.openProducer("p"), 0
	r.schedule(3, new(distantDelay))
}

// checkDeletion requires that a new topic of the same name starts without scheduled messages.
func (r *scheduleRun) checkDeletion() {
	r.schedule(1, new(time.Second))
	r.admin(random.Pick[call.Request](r.rand, &call.DeleteTopic{Name: "t"}, &call.DetachTopic{Name: "t"}))
	r.admin(&call.CreateTopic{Name: "t"})
	r.wait(3 * time.Second)
	r.equal("messages of the new topic", len(r.read("t")), 0)
	for _, t := range r.anyNode().Host.Shard().Catalog().Topics() {
		r.require(!strings.Contains(t.Name, ":"), "topic %s remains", t.Name)
	}
}
