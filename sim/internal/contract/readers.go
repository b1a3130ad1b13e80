package contract

import (
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/tail"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// exactReaders draws a log and a catalog, and compares the readers that must end, and so have an exact result.
func exactReaders(c *cluster) {
	partitions := 1 + c.rand.IntN(3)
	c.start(uint32(partitions))
	var all, tagged positions // in the order of their append times
	for range 1 + c.rand.IntN(12) {
		p, messages := model.Partition(c.rand.IntN(partitions)), c.messages(1+c.rand.IntN(6))
		for i := range messages {
			if c.coin() {
				messages[i].Attributes = []batch.Attribute{{Name: "tag", Value: "x"}}
			}
		}
		for i, r := range c.must(publishTo(p, messages...)).(*call.PublishResult).Results {
			at := call.PartitionOffset{Partition: p, Offset: r.Offset}
			all = append(all, at)
			if len(messages[i].Attributes) > 0 {
				tagged = append(tagged, at)
			}
		}
		c.wait(time.Second)
	}
	for range 4 {
		c.disrupt()
		cfg := tail.Config{Topic: "t", StopAtEnd: true, MaxMessages: random.Pick[uint32](c.rand, 0, 1, 3)}
		want := all
		if c.coin() {
			cfg.Filter, want = `has(attributes.tag)`, tagged
		}
		cfg.Start.Kind = random.Pick(c.rand, model.StartEarliest, model.StartLatest, model.StartLatest)
		if cfg.Start.Kind == model.StartLatest {
			cfg.Last = uint32(1 + c.rand.IntN(len(all)+2))
			want = want[max(0, len(want)-int(cfg.Last)):]
		}
		c.equal(fmt.Sprintf("the tail %+v", cfg), byPartition(c.tailToEnd(cfg)), byPartition(want))
	}
	c.checkPages()
	c.checkUsage()
}

func byPartition(p positions) positions {
	return slices.SortedStableFunc(slices.Values(p), func(a, b call.PartitionOffset) int {
		return int(a.Partition) - int(b.Partition)
	})
}

// tailToEnd returns what a reader delivers until it is done.
func (c *cluster) tailToEnd(cfg tail.Config) (got positions) {
	cfg.Now = c.TrueTime()
	reader, err := tail.New(cfg)
	c.require(err == nil, "the tail %+v cannot start: %v", cfg, err)
	n, open := c.anyNode(), map[*tail.Call]*response{}
	var order []*tail.Call
	c.eventually("the end of a tail", func() bool {
		for isBusy := true; isBusy; {
			now := model.Mono(c.Loop.Now)
			effects := reader.Poll(now)
			c.require(effects.Err == nil, "the tail %+v has failed: %v", cfg, effects.Err)
			if effects.Update != nil {
				got = append(got, tailed(effects.Update)...)
			}
			if effects.Done {
				return true
			}
			for _, q := range effects.Calls {
				open[q] = c.send(n, q.Request)
				order = append(order, q)
			}
			c.wait(20 * time.Millisecond)
			ended := slices.IndexFunc(order, func(q *tail.Call) bool { return open[q].done })
			if ended >= 0 {
				q := order[ended]
				order = slices.Delete(order, ended, ended+1)
				reader.CallDone(model.Mono(c.Loop.Now), q, open[q].result, open[q].err)
			}
			isBusy = ended >= 0 || effects.Update != nil
		}
		return false
	})
	for _, q := range order {
		c.await(open[q])
	}
	return got
}

func tailed(u *tail.Update) (got positions) {
	for _, r := range u.Ranges {
		for _, m := range world.Delivered(r.Batches, r.Partition, r.From, r.To, 0) {
			got = append(got, call.PartitionOffset{Partition: r.Partition, Offset: m.Offset})
		}
	}
	return got
}

type topicsByName struct{}

func (topicsByName) Key(t *model.Topic) string { return t.Name }

type subscriptionsByRef struct{}

func (subscriptionsByRef) Key(s *model.Subscription) string { return s.Ref() }

// checkPages requires that pages from any nodes have each topic and subscription once, although more are created.
func (c *cluster) checkPages() {
	topics, refs := []string{"t"}, []string{}
	for _, i := range c.rand.Perm(4) {
		topics = append(topics, fmt.Sprint("u", i))
		c.admin(&call.CreateTopic{Name: fmt.Sprint("u", i), Partitions: 1})
		refs = append(refs, fmt.Sprint("t/s", i))
		c.subscribe(fmt.Sprint("s", i), settings{})
	}
	limit := 1 + c.rand.IntN(3)
	c.equal("the pages of topics", allPages(func(after string) (keys []string) {
		c.admin(&call.CreateTopic{Name: "a" + after, Partitions: 1}) // before the prefix
		page := call.CatalogPage[model.Topic]{Order: topicsByName{}, Prefix: "u", After: after, Limit: limit}
		for _, t := range c.must(&call.ListTopics{Page: page}).(*call.ListTopicsResult).Topics {
			keys = append(keys, t.Name)
		}
		return keys
	}), slices.Sorted(slices.Values(topics[1:])))
	c.equal("the pages of subscriptions", allPages(func(after string) (keys []string) {
		page := call.CatalogPage[model.Subscription]{Order: subscriptionsByRef{}, After: after, Limit: limit}
		list := &call.ListSubscriptions{Topic: random.Pick(c.rand, "", "t"), Page: page}
		for _, s := range c.must(list).(*call.ListSubscriptionsResult).Subscriptions {
			keys = append(keys, s.Ref())
		}
		return keys
	}), slices.Sorted(slices.Values(refs)))
}

func allPages(page func(after string) []string) (all []string) {
	for keys := page(""); len(keys) > 0; keys = page(all[len(all)-1]) {
		all = append(all, keys...)
	}
	return all
}

// checkUsage requires that the nodes report the catalog's use, and no limit as exceeded.
func (c *cluster) checkUsage() {
	for _, n := range c.Nodes {
		var usage capacity.Usage
		core.NoteUsage(n.Host.Shard(), &usage, new(expiry.Notices))
		for limit, use := range usage.All {
			isInUse := limit == capacity.Topics || limit == capacity.Partitions || limit == capacity.Subscriptions
			isRight := use.Ratio >= 0 && use.Ratio <= 1 && (use.Ratio > 0 || !isInUse)
			c.require(isRight, "node %s reports the use %+v of the limit %v", n.ID, use, limit)
		}
	}
}
