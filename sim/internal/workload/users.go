package workload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
)

// A history tells what a client's process and the cluster said to each other. What the
// process' user gave to the client library, and got from it, is judged here.

// order is where the messages of one key went in one partition, by the order in
// which a producer's user gave them.
type order []stored

type stored struct {
	number uint64
	offset model.Offset
}

type line struct {
	partition model.Partition
	key       string
}

// published holds an acknowledged message against its neighbours of the same key.
func (p *producer) published(o *session.Outcome) {
	at := line{o.Partition, p.keys[o.Token-1]}
	if at.key == "" {
		return // no order is promised
	}
	list := p.orders[at]
	i, _ := slices.BinarySearchFunc(list, o.Token, func(s stored, n uint64) int { return cmp.Compare(s.number, n) })
	if i > 0 && list[i-1].offset >= o.Offset || i < len(list) && list[i].offset <= o.Offset {
		p.run.World.Violate("published out of order",
			"%s: message %d of key %s is at offset %d of %s/%d; its neighbours are %v",
			p.name, o.Token, at.key, o.Offset, p.topic, o.Partition, list[max(i-1, 0):min(i+1, len(list))])
	}
	p.orders[at] = slices.Insert(list, i, stored{o.Token, o.Offset})
}

// brought is a message that a pull brought to a consumer's process.
type brought struct {
	offset     model.Offset
	generation model.Generation
	handed     bool // to the user
	processed  bool
	done       bool // processed, or given back
}

// desk is what one process has of one partition, by offset and generation.
type desk struct {
	partition model.Partition
	messages  []brought
	latest    brought // the highest handed out, of the newest generation
}

func (k *desk) find(o model.Offset, g model.Generation) (int, bool) {
	return slices.BinarySearchFunc(k.messages, brought{offset: o, generation: g}, func(a, b brought) int {
		return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.generation, b.generation))
	})
}

// at is a message's entry, made if need be. It is good until the next call.
func (k *desk) at(o model.Offset, g model.Generation) *brought {
	i, there := k.find(o, g)
	if !there {
		k.messages = slices.Insert(k.messages, i, brought{offset: o, generation: g})
	}
	return &k.messages[i]
}

// settle notes that the messages in [from, to) need no handler.
func (k *desk) settle(from, to model.Offset) {
	for i := range k.messages {
		m := &k.messages[i]
		m.done = m.done || (from <= m.offset && m.offset < to)
	}
}

func (c *consumer) desk(p model.Partition) *desk {
	k := c.desks[p]
	if k == nil {
		k = &desk{partition: p}
		c.desks[p] = k
	}
	return k
}

// brought notes what a pull brought to the process.
func (c *consumer) brought(result call.ClientResult) {
	c.noteAssignment(result)
	r, ok := result.(*call.PullResult)
	if !ok {
		return
	}
	if near := c.run.World.Node(r.Nearer); near != nil && c.direct {
		c.Node = near.Index
	}
	for _, s := range r.Skipped { // retention took it
		c.desk(s.Partition).settle(s.From, s.To)
	}
	// A message that the process gave back may be a dead letter by now. judgeCumulativeAck checks that claim.
	for _, k := range r.Continuations {
		i := slices.IndexFunc(r.Ranges, func(g call.PulledRange) bool { return g.Partition == k.Partition })
		if i >= 0 {
			c.desk(k.Partition).settle(k.After, r.Ranges[i].From)
		}
	}
	// Or compaction has removed it: "subscriptions acknowledge gaps themselves" (docs/guides/topics.md).
	for i := 1; i < len(r.Ranges) && len(r.Continuations) > 0; i++ {
		if before, after := &r.Ranges[i-1], &r.Ranges[i]; before.Partition == after.Partition {
			c.desk(after.Partition).settle(before.To, after.From)
		}
	}
	for i := range r.Ranges {
		g := &r.Ranges[i]
		for o := g.From; o < g.To; o++ {
			c.desk(g.Partition).at(o, r.Generation)
		}
	}
	if c.splitsRanges {
		r.Ranges = splitRanges(r.Ranges)
	}
}

// splitRanges gives every message a range of its own. A broker may split a range anywhere, but in ordered
// mode does so only around failed attempts and acks, so the session would rarely see such a response.
func splitRanges(ranges []call.PulledRange) (out []call.PulledRange) {
	for _, whole := range ranges {
		for offset := whole.From; offset < whole.To; offset++ {
			single := whole
			single.From, single.To = offset, offset+1
			if offset > whole.From {
				single.Attempt = 1
			}
			single.Batches = slices.DeleteFunc(slices.Clone(whole.Batches), func(v batch.View) bool {
				return offset < v.Base() || offset >= v.Next()
			})
			out = append(out, single)
		}
	}
	return out
}

// handed: in mode ordered the user gets a partition's messages in their order. What
// comes back comes again, so only the first time counts.
func (c *consumer) handed(d *session.Delivery) {
	k := c.desk(d.Partition)
	before := slices.ContainsFunc(k.messages, func(m brought) bool { return m.offset == d.Offset && m.handed })
	if !before && !c.shared() {
		if k.latest.generation == d.Generation && d.Offset < k.latest.offset {
			c.run.World.Violate("handed out of order",
				"%s: offset %d of partition %d comes after offset %d, both of generation %d",
				c.name, d.Offset, d.Partition, k.latest.offset, d.Generation)
		}
		k.latest = brought{offset: d.Offset, generation: d.Generation}
	}
	k.at(d.Offset, d.Generation).handed = true
}

func (c *consumer) finished(d *session.Delivery, processed bool) {
	m := c.desk(d.Partition).at(d.Offset, d.Generation)
	m.done, m.processed = true, m.processed || processed
	if processed {
		c.run.processed[message{c.ref, d.Partition, d.Offset}] = true
	}
}

// message is one of a subscription.
type message struct {
	ref       string
	partition model.Partition
	offset    model.Offset
}

func (c *consumer) shared() bool { return c.work != nil && c.work.Shared }

// judgeAck: nothing is acked that the user has not processed. In mode ordered an ack
// speaks of all that came in its generation; what was given back may be a dead letter.
func (c *consumer) judgeAck(q call.Client) {
	if p, ok := q.(*call.Pull); ok && p.PullSequence == 1 {
		c.beginsAnew()
		return
	}
	a, ok := q.(*call.Ack)
	if !ok {
		return
	}
	for _, o := range a.Offsets {
		k := c.desk(o.Partition)
		if !slices.ContainsFunc(k.messages, func(m brought) bool { return m.offset == o.Offset && m.processed }) {
			c.early(k, o.Offset, a.Generation)
		}
	}
	for _, u := range a.UpTo {
		k := c.desk(u.Partition)
		due, done := false, false // of one offset, in any generation: the client knows what it had before
		for i := range k.messages {
			m := &k.messages[i]
			due, done = due || m.generation == a.Generation, done || m.done
			if i+1 < len(k.messages) && k.messages[i+1].offset == m.offset {
				continue
			}
			if m.offset < u.Offset && due && !done {
				c.early(k, m.offset, a.Generation)
			}
			due, done = false, false
		}
		c.judgeCumulativeAck(k, u.Offset, a.Generation)
	}
}

// judgeCumulativeAck compares an ack with the coordinator's state: every open message that it covers, and that
// this process received since the last seek or reassignment, must have been processed since then. The process's
// own records cannot show that, because a message that was processed before a seek must be processed again.
func (c *consumer) judgeCumulativeAck(k *desk, upTo model.Offset, generation model.Generation) {
	state, known := c.run.World.Invariants.SubscriptionPartition(c.ref, k.partition)
	if !known || generation < state.Fence {
		return
	}
	var received []model.Offset
	processed := map[model.Offset]bool{}
	for _, m := range k.messages {
		if m.generation >= state.Fence && state.Cursor <= m.offset && m.offset < upTo {
			received = append(received, m.offset)
			processed[m.offset] = processed[m.offset] || m.processed
		}
	}
	skipped := slices.DeleteFunc(slices.Compact(received), func(o model.Offset) bool { return processed[o] })
	// The state has only the number of messages that are acked ahead of the cursor, such as dead letters.
	if uint64(len(skipped)) > state.Acked {
		c.run.World.Violate("acked before it was processed",
			"%s: offsets %v of partition %d were not processed since generation %d, but an ack of generation %d covers them",
			c.name, skipped, k.partition, state.Fence, generation)
	}
}

// beginsAnew: what was brought before the first of numbered pulls is brought again if it is
// still to be done. It may be a dead letter by now, which nobody tells.
func (c *consumer) beginsAnew() {
	for _, k := range c.desks { // order: each is marked by itself
		for i := range k.messages {
			k.messages[i].done = true
		}
	}
}

// early is a message acked before it was processed, unless another process has done it,
// under the same name maybe, or retention took it: the answer that said so may be lost.
func (c *consumer) early(k *desk, o model.Offset, g model.Generation) {
	topic, _, _ := strings.Cut(c.ref, "/")
	if c.run.processed[message{c.ref, k.partition, o}] || o < c.run.World.LogStart(topic, k.partition) {
		return
	}
	c.run.World.Violate("acked before it was processed", "%s: offset %d of partition %d, in an ack of generation %d",
		c.name, o, k.partition, g)
}
