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
		c.checkReports() // the fault run takes no node away that a partition needs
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

// deadLettersBetweenGaps lets compaction remove every other delivered message. Then all use up their attempts
// in quick succession, while the reads for the first dead letters are under way. Each message that is left
// must become a dead letter.
func (c *cluster) deadLettersBetweenGaps() {
	const count = 48
	c.options.Limits.SegmentAge = time.Second
	c.options.Harm.MixedSettings = 0 // every leader must close the segment
	c.start(1)
	c.admin(&call.CreateTopic{Name: "dead"})
	// With key ordering, one nack would end the leases that the others name.
	c.subscribeExactly("s", settings{Mode: model.ModeShared, MaxAttempts: 1, DeadLetterTopic: "dead"})
	messages := c.messages(count + 1)
	var want []string
	for i := range messages {
		messages[i].Key = []byte("replaced")
		if i%2 == 0 && i < count {
			messages[i].Key = fmt.Append(nil, "kept", i)
			want = append(want, string(messages[i].Payload))
		}
	}
	c.must(publishTo(0, messages[:count]...))
	m := c.member(sub)
	c.equal("deliveries", m.pull(), span(0, count))
	c.must(publishTo(0, messages[count]))
	c.admin(&call.WithOptions{Request: &call.UpdateTopic{Name: "t"},
		Options: call.Options{Cleanup: model.Cleanup{Policy: model.CleanupCompact}}})
	c.eventually("the messages are compacted", func() bool { return c.compactedEnd() > count })

	var nacks []*response
	for offset := count - 1; offset >= 0; offset-- {
		nacks = append(nacks, c.send(c.anyNode(), m.nack(span(offset, offset+1), call.AtOnce)))
		c.wait(c.rand.Between(0, 10*time.Millisecond))
	}
	for _, r := range nacks {
		c.require(c.await(r).err == nil, "a nack failed: %v", r.err)
	}
	c.equal("later deliveries", m.drain(), span(count, count+1))
	var got []string
	for _, letter := range c.read("dead") {
		got = append(got, string(letter.Payload))
	}
	slices.Sort(got)
	c.equal("dead letters", got, want)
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
