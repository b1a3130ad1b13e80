package contract

import (
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// bulkBytes is the payload size of the slowLinks contract. Bandwidth and windows are scaled to it.
const bulkBytes = 128 << 10

// slowLinks uses links on which one message takes longer than the election timeout and the timeout
// of a forwarded call. Every request must succeed or be throttled, without an election and without
// sending its data over and over.
func slowLinks(c *cluster) {
	c.options.Harm.MixedSettings = 0
	l := &c.options.Limits
	l.InflightBytes, l.InflightMessages = bulkBytes, 0
	if copiesSegments := c.coin(); copiesSegments {
		l.WindowBytes = 1 << 10
	} else { // a follower catches up from the log
		l.WindowBytes, l.WindowEntries, l.RecentBytes = 0, 0, 0
	}
	c.start(3)
	c.admin(&call.CreateTopic{Name: "single", Settings: model.TopicSettings{Replicas: 1}})
	c.subscribe("s", settings{Mode: c.anyMode()})
	c.must(&call.CreateSubscriptionCall{Topic: "single", Name: "s", Settings: settings{Mode: c.anyMode()}})
	c.wait(12 * time.Second) // leaders return to their preferred nodes
	c.Net.Bandwidth = int(bulkBytes * time.Second / c.rand.Between(1500*time.Millisecond, 4*time.Second))
	terms := c.Terms()
	c.bulkPublishes()
	c.bulkReads()
	c.bulkOverload()
	c.equal("elections", c.Terms()-terms, 0)
	c.bulkCatchUp()
}

func bulkMessage() batch.Message { return batch.Message{Payload: make([]byte, bulkBytes)} }

// transfersAtMost requires that run, and the replication after it, send a limited number of bulk messages.
func (c *cluster) transfersAtMost(what string, limit int, run func()) {
	sent := func() (bytes int) {
		for _, n := range c.Nodes {
			bytes += n.SentBytes
		}
		return bytes
	}
	before := sent()
	run()
	c.resolves(c.Diverging)
	got := (sent() - before) / bulkBytes
	c.require(got <= limit, "%s sent %d messages between nodes; want at most %d", what, got, limit)
}

// once makes a request that has to succeed without a retry by the client.
func (c *cluster) once(q call.Client) call.ClientResult {
	r := c.await(c.send(c.anyNode(), q))
	c.require(r.err == nil, "%s failed: %v", describe(q), r.err)
	return r.result
}

func (c *cluster) bulkPublishes() {
	producer := c.must(&call.OpenProducerCall{Name: "p"}).(*call.OpenProducerCallResult)
	idempotent := publishTo(0, bulkMessage())
	idempotent.Producer, idempotent.Epoch = producer.ID, producer.Epoch
	for _, q := range []*call.Publish{publishTo(0, bulkMessage()), idempotent} {
		c.transfersAtMost("a publish", 3, func() {
			err := c.once(q).(*call.PublishResult).Results[0].Err
			c.require(err == nil, "publish: %v", err)
		})
	}
}

// bulkReads reads a topic with one replica, so that most nodes have to forward.
func (c *cluster) bulkReads() {
	c.once(&call.Publish{Topic: "single", Messages: []batch.Message{bulkMessage()}})
	c.transfersAtMost("a fetch", 1, func() {
		c.equal("fetched up to", c.once(&call.Fetch{Topic: "single"}).(*call.FetchResult).Next, 1)
	})
	c.transfersAtMost("a pull", 1, func() {
		pull := &call.Pull{Subscription: "single/s", Member: "m", PullSequence: 1, Wait: time.Second}
		c.equal("pulled", delivered(c.once(pull).(*call.PullResult)), span(0, 1))
	})
}

// bulkOverload offers a leader more than its links carry before the requests' deadline.
func (c *cluster) bulkOverload() {
	const offered = 16
	p := model.Partition(c.rand.IntN(3))
	leader := c.Node(c.topic("t").Partitions[p].Leader)
	c.transfersAtMost("an overload", offered, func() {
		accepted := c.burst(leader, offered, model.ReasonThrottled, func(int) call.Client {
			return publishTo(p, bulkMessage())
		})
		c.require(accepted > 0, "all publishes were throttled")
	})
}

// bulkCatchUp restarts a node that has missed messages.
func (c *cluster) bulkCatchUp() {
	// This write makes the earlier commits durable. A node that had forgotten them would need their messages again.
	c.once(publishTo(2, c.messages(1)...))
	c.resolves(c.Diverging)
	n, missed := c.anyNode(), 1+c.rand.IntN(2)
	n.Crash(random.Pick(c.rand, config.KeepUnsynced, config.LoseUnsynced))
	c.wait(5 * time.Second)
	for range missed {
		c.once(publishTo(1, bulkMessage()))
	}
	c.wait(5 * time.Second) // the node is not ready without these messages
	c.transfersAtMost("catching up", missed+1, c.startNodes)
}
