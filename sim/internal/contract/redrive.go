package contract

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// redrives runs competing redrives of dead letters from two subscriptions while leaders fail. Each
// must be republished once, in order, and reach only the subscriptions that the redrive named.
func redrives(c *cluster) {
	const letters = 24
	c.options.Limits.SegmentAge = 5 * time.Second
	c.options.Harm.MixedSettings = 0 // the backup needs that age at every leader
	if c.coin() {
		c.options.Objects.Latency = 10 * time.Millisecond
	}
	c.start(1)
	c.admin(&call.CreateTopic{Name: "dead"})
	names := []string{"s", "other"}
	for _, name := range names {
		c.subscribe(name, settings{Mode: c.anyMode(), MaxAttempts: 1, DeadLetterTopic: "dead",
			Filter: random.Pick(c.rand, "", "!has(attributes.unwanted)")})
	}
	want, failedIn := c.messages(letters), map[string]string{}
	for _, m := range want {
		failedIn[string(m.Payload)] = random.Pick(c.rand, names...)
		m.Key = m.Payload
		m.Attributes = []batch.Attribute{{Name: subscription.AttributeTopic, Value: "t"},
			{Name: subscription.AttributeSubscription, Value: "t/" + failedIn[string(m.Payload)]}}
		c.must(&call.Publish{Topic: "dead", Messages: []batch.Message{m}})
	}
	c.must(&call.Publish{Topic: "dead", Messages: c.messages(1)}) // not a dead letter

	onlyFailed, first := c.coin(), c.rand.IntN(letters)
	c.must(&call.Redrive{Topic: "dead", Only: new(model.Offset(first)), OnlyFailed: onlyFailed})
	state := c.must(&call.GetRedrive{Topic: "dead", Positions: span(first, first+2)}).(*call.GetRedriveResult)
	c.equal("state after one message", *state, call.GetRedriveResult{Waiting: letters, Passed: []bool{true, false}})
	c.redriveUnderFaults(call.Redrive{Topic: "dead", OnlyFailed: onlyFailed})
	if c.Objects.Store != nil {
		c.restoreBackup()
	}
	c.equal("a further redrive", *c.must(&call.Redrive{Topic: "dead"}).(*call.RedriveResult), call.RedriveResult{})

	got := c.read("t")
	want = slices.Concat(want[first:first+1], want[:first], want[first+1:])
	// Compaction cuts a message out of the batches. The rest of them must keep their recipients.
	log, removed := got, -1
	if c.coin() {
		removed = c.rand.IntN(letters)
		replacement := batch.Message{Key: got[removed].Key, Payload: []byte("replacement")}
		c.publishAndCompact(replacement)
		log = append(slices.Clone(got), replacement)
	}
	for _, name := range names {
		failedHere := func(messages []batch.Message) []batch.Message {
			return slices.DeleteFunc(slices.Clone(messages), func(m batch.Message) bool {
				return failedIn[string(m.Payload)] != name
			})
		}
		c.equal("republished messages of "+name, payloadsOf(failedHere(got)), payloadsOf(failedHere(want)))
		var delivered []batch.Message
		m := c.member("t/" + name)
		c.eventually(name+" drains", func() bool {
			at := m.pull()
			m.ack(at)
			for _, p := range at {
				delivered = append(delivered, log[p.Offset])
			}
			return c.must(&call.GetSubscription{Subscription: "t/" + name}).(*call.GetSubscriptionResult).Partitions[0].Lag == 0
		})
		var expected []batch.Message
		for offset, m := range log {
			forOther := onlyFailed && offset < letters && failedIn[string(m.Payload)] != name
			if offset != removed && !forOther {
				expected = append(expected, m)
			}
		}
		c.equal("deliveries to "+name, payloadsOf(delivered), payloadsOf(expected))
	}
	c.require(len(got) == letters && got[0].Attributes == nil, "the topic has %d messages, first %v", len(got), got[0])
}

// publishAndCompact appends a message to "t", and waits until the whole topic is compacted.
func (c *cluster) publishAndCompact(m batch.Message) {
	c.must(publishTo(0, m))
	cleanup := model.Cleanup{Policy: model.CleanupCompact, MaxLag: time.Second}
	c.admin(&call.WithOptions{Request: &call.UpdateTopic{Name: "t"}, Options: call.Options{Cleanup: cleanup}})
	c.eventually("the topic is compacted", func() bool {
		p := c.topic("t").Partitions[0]
		return p.Err == nil && p.Compaction != nil && p.Compaction.End == p.HighWatermark
	})
}

func payloadsOf(messages []batch.Message) (out []string) {
	for _, m := range messages {
		out = append(out, string(m.Payload))
	}
	return out
}

func (c *cluster) redriveUnderFaults(q call.Redrive) {
	for round, done := 0, false; !done; round++ {
		c.require(round < 100, "the redrive does not end")
		q.MaxMessages = uint32(1 + c.rand.IntN(8))
		responses := []*response{c.send(c.anyNode(), new(q)), c.send(c.anyNode(), new(q))}
		if c.coin() {
			c.failLeaderInTransfer("dead")
		}
		for _, r := range responses {
			c.await(r)
			c.require(r.err == nil || r.err.Retryable(), "redrive failed: %v", r.err)
			done = done || r.err == nil && r.result.(*call.RedriveResult).Remaining == 0
		}
		c.wait(100 * time.Millisecond)
	}
}
