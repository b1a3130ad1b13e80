package gateway

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/gaps"
	"github.com/tapedeck/tapedeck/core/internal/pull"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
)

func maxMessage(t *model.Topic) int {
	if m := int(t.Settings.MaxMessageBytes); m > 0 {
		return m
	}
	return model.MaxMessageBytes
}

// opened finds the topic that a producer publishes to. The producer must have got
// its id and epoch from OpenProducer: a made-up one would be taken for somebody
// else's, whose first messages would then pass for repetitions of these.
func (g *Gateway) opened(rq *request, topic string, id model.TopicID, n named, p model.ProducerID, e model.Epoch,
	then func(*model.Topic)) {
	if err := model.ValidateTopicName("topic", topic); err != nil {
		g.reply(rq, nil, err)
		return
	}
	if toRenew, isDue := g.names.Due(g.h.Catalog(), p); isDue {
		g.names.Renew(namesHost{requestHost{g, rq}}, toRenew)
	}
	find(g, rq, func(c call.Catalog) (*model.Topic, *model.Error) {
		t, err := lookTopicWithID(topic, id, n)(c)
		if err != nil {
			return nil, err
		}
		if p == 0 || t.Detached {
			return t, t.CheckAttached()
		}
		last, ok := c.Producer(p)
		switch {
		case !ok:
			return nil, model.Invalid("producer.id", "%d was never issued; use the ID and epoch returned by OpenProducer", p)
		case e > last:
			return nil, model.Invalid("producer.epoch",
				"%d was never issued; the latest epoch of producer %d is %d; use the epoch returned by OpenProducer", e, p, last)
		}
		return t, nil
	}, then)
}

// publish splits messages by partition and appends one batch to each.
func (g *Gateway) publish(rq *request, c *call.Publish) {
	rq.stay = c.NoForward
	if len(c.Messages) == 0 {
		g.reply(rq, nil, model.Invalid("messages", "is empty; send at least one"))
		return
	}
	names := named{}
	if c.HasPartition {
		names = named{"partition", c.Partition}
	}
	g.opened(rq, c.Topic, c.TopicID, names, c.Producer, c.Epoch, func(t *model.Topic) {
		g.publishTo(rq, c, t, 0)
	})
}

// publishTo sends one batch per partition; round counts re-splits after the
// number of partitions has changed meanwhile.
func (g *Gateway) publishTo(rq *request, c *call.Publish, t *model.Topic, round int) {
	g.encode(rq, c, t, nil, func(batches []encodedBatch, err *model.Error) {
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		p := &publishing{g: g, rq: rq, c: c, results: make([]call.MessageResult, len(c.Messages)), round: round}
		p.sendAll(t, batches)
	})
}

// split gives each partition the places of its messages.
func split(c *call.Publish, t *model.Topic, keyless model.Partition, places []int) (
	map[model.Partition][]int, *model.Error) {
	n := uint32(len(t.Partitions))
	if c.HasPartition {
		if err := (named{"partition", c.Partition}).within(t); err != nil {
			return nil, err
		}
	}
	parts := map[model.Partition][]int{}
	for _, i := range places {
		to := keyless
		if c.HasPartition {
			to = c.Partition
		} else if key := c.Messages[i].PlacementKey(); len(key) > 0 {
			to = batch.PartitionIn(t, key)
		}
		parts[to] = append(parts[to], i)
	}
	if c.Producer != 0 && !c.HasPartition && n > 1 {
		for i := range c.Messages {
			if len(c.Messages[i].PlacementKey()) == 0 {
				return nil, model.Invalid(fmt.Sprintf("messages[%d]", i),
					"has no key; an idempotent publish needs a key or a partition, so that a retry reaches the same partition")
			}
		}
	}
	if c.Producer != 0 && len(parts) > 1 {
		return nil, model.Invalid("messages", "span %d partitions; an idempotent publish must use one partition or one key",
			len(parts))
	}
	return parts, nil
}

// keyless is the partition that messages without a key go to, each in turn but those
// that can have no leader.
func (g *Gateway) keyless(t *model.Topic) model.Partition {
	n := uint64(len(t.Partitions))
	g.sticky++
	for i := range n {
		if to := (g.sticky + i) % n; g.mayLead(t.Partitions[to]) {
			g.sticky += i
			return model.Partition(to)
		}
	}
	return model.Partition(g.sticky % n)
}

type publishing struct {
	g       *Gateway
	rq      *request
	c       *call.Publish
	results []call.MessageResult
	left    int
	round   int
	stale   []int
}

func (p *publishing) sendAll(t *model.Topic, batches []encodedBatch) {
	p.left = len(batches)
	for _, b := range batches {
		p.send(t, b.partition, b.indexes, &call.Append{Batch: b.batch, Start: p.c.Start, IDs: b.ids})
	}
}

func (p *publishing) send(t *model.Topic, part model.Partition, places []int, req *call.Append) {
	p.g.ask(p.rq, t.Partitions[part], req, 0, func(resp call.Response, err *model.Error) {
		for i, at := range places {
			r := call.MessageResult{Partition: part, Err: err}
			if err == nil {
				a := resp.(*call.Appended)
				r.Offset, r.Duplicate = batch.Locate(i, a.Base, a.Repeats)
				r.Duplicate = r.Duplicate || a.Duplicate
			} else if err.Reason == model.ReasonStaleMap {
				p.stale = append(p.stale, at)
			}
			p.results[at] = r
		}
		if p.left--; p.left == 0 {
			p.finish()
		}
	})
}

// finish answers, or splits anew what was split by an older number of partitions.
func (p *publishing) finish() {
	if len(p.stale) > 0 && p.round < 5 {
		p.again()
		return
	}
	first := p.results[0].Err
	for _, r := range p.results {
		if r.Err == nil || first == nil || r.Err.Code != first.Code || r.Err.Reason != first.Reason ||
			r.Err.Leader != first.Leader {
			p.g.reply(p.rq, &call.PublishResult{Results: p.results}, nil)
			return
		}
	}
	p.g.reply(p.rq, nil, first)
}

func (p *publishing) again() {
	p.g.cfg.Probe.Hit(probe.SplitAnew)
	g, rq, places := p.g, p.rq, slices.Sorted(slices.Values(p.stale))
	g.refresh(rq, func(err *model.Error) {
		t, ok := g.h.Catalog().Topic(p.c.Topic)
		if err != nil || !ok || t.CheckID(p.c.TopicID) != nil {
			p.stale = nil
			p.finish()
			return
		}
		if len(places) == len(p.results) {
			g.publishTo(rq, p.c, t, p.round+1)
			return
		}
		g.encode(rq, p.c, t, places, func(batches []encodedBatch, err *model.Error) {
			if p.stale = nil; err != nil {
				p.finish()
				return
			}
			p.round++
			p.sendAll(t, batches)
		})
	})
}

// publishBatch appends a batch that a client has encoded.
func (g *Gateway) publishBatch(rq *request, c *call.PublishBatch) {
	rq.stay = c.NoForward
	parse := batch.Parse
	if c.Verified {
		parse = batch.ParseHeader
	} else { // the log keeps the batch, and this caller may reuse its bytes
		c = new(*c)
		c.Batch = slices.Clone(c.Batch)
	}
	v, perr := parse(c.Batch)
	if perr != nil || len(v) != len(c.Batch) {
		g.reply(rq, nil, model.Invalid("batch", "is not exactly one valid batch: %v", perr))
		return
	}
	if v.Compression() == batch.Kafka && !c.Verified {
		// Kafka consumers get such a body as it is, and Verify checks only the messages that it unpacks to.
		g.reply(rq, nil, model.Invalid("batch", "has compression %d, which is only for the Kafka listener", batch.Kafka))
		return
	}
	g.opened(rq, c.Topic, c.TopicID, named{"partition", c.Partition}, v.Producer(), v.Epoch(), func(t *model.Topic) {
		if err := cmp.Or(checkBatchSize(v, t), checkBatchHash(c, v, t)); err != nil {
			g.reply(rq, nil, err)
			return
		}
		appendBatch := batchAppend{requestHost{g, rq}, c, t}.start
		g.checkMessageSizes(rq, v, t, func() {
			g.checkBatchKeys(rq, v, t, func() { g.verify(rq, c, t, appendBatch) })
		})
	})
}

const (
	defaultBytes    = 1 << 20
	defaultMessages = 1000
	maxWait         = 60 * time.Second
)

// readWait bounds a client's wait by its deadline, leaving time for the answer.
func (g *Gateway) readWait(rq *request, wait time.Duration) time.Duration {
	left := rq.deadline.Sub(g.h.Now())
	return max(0, min(wait, maxWait, left-left/10-10*time.Millisecond))
}

func bytesOr(n uint32) uint32 {
	if n == 0 {
		return defaultBytes
	}
	return min(n, model.MaxRequestBytes)
}

// fetch reads without a subscription, at the leader.
func (g *Gateway) fetch(rq *request, c *call.Fetch) { g.fetchFrom(rq, c, c.Offset) }

// fetchFrom is fetch for a client that asked for an offset at or before the call's, with no message in between.
func (g *Gateway) fetchFrom(rq *request, c *call.Fetch, asked model.Offset) {
	rq.stay = c.NoForward
	g.topicWithID(rq, c.Topic, c.TopicID, named{"partition", c.Partition}, func(t *model.Topic) {
		wait := g.readWait(rq, c.Wait)
		req := &call.Read{Offset: c.Offset, MaxBytes: bytesOr(c.MaxBytes), MaxMessages: c.MaxMessages, Wait: wait,
			Leader: !c.Unconfirmed, Unjoined: true, Filter: c.Filter, Matches: c.MaxMessages}
		g.ask(rq, t.Partitions[c.Partition], req, wait, func(resp call.Response, err *model.Error) {
			finder := gapFinder{g, rq, t.Partitions[c.Partition], rq.deadline}
			if err != nil {
				finder.refuseRead(c.Offset, err)
				return
			}
			r := resp.(*call.ReadResult)
			if r.IsGap() && (c.Filter == "" || gaps.MayEndAt(r.Next)) {
				// Clients take a response without messages for the end of the log.
				after := *c
				after.Offset, after.TopicID = r.Next, t.ID
				g.fetchFrom(rq, &after, asked)
				return
			}
			views, perr := r.Batches()
			if perr != nil {
				g.reply(rq, nil, model.Errorf(model.DataLoss, "read partition %d at offset %d: %v", c.Partition, c.Offset, perr))
				return
			}
			out := &call.FetchResult{Offset: asked, Next: c.Offset, HighWatermark: r.HighWatermark, LogStart: r.LogStart,
				Compressed: r.Compressed}
			budget := pull.NewBudget(req.MaxBytes, c.Unpacked, false)
			budget.KeepsKafka = c.KafkaBatches
			out.Next = budget.TakeMessages(views, c.Offset, model.Offset(cmp.Or(c.MaxMessages, math.MaxUint32)))
			if c.Filter != "" {
				// The filter has dropped the batches without a match, and may have stopped inside the last one.
				if tookAll := len(views) == 0 || out.Next >= min(r.Next, views[len(views)-1].Next()); tookAll {
					out.Next = r.Next
				}
				out.Filtered = r.Filtered
			}
			out.Batches = pull.Overlapping(views, c.Offset, out.Next)
			// A replica that does not lead (any more) tells no bounds; but what it
			// served is committed, so the end is there at least.
			out.HighWatermark = max(out.HighWatermark, out.Next)
			finder.replyToFetch(out, gaps.Log{Start: r.LogStart, Next: r.HighWatermark})
		})
	})
}

// openProducer gets id and epoch from meta and, when asked, writes fences. What
// cannot be fenced is refused before the epoch rises.
func (g *Gateway) openProducer(rq *request, c *call.OpenProducerCall) {
	if c.Anonymous {
		g.names.openAnonymous(namesHost{requestHost{g, rq}}, c)
		return
	}
	if !c.Fence {
		g.openThen(rq, c, func(_ *call.ProducerOpened, r *call.OpenProducerCallResult) { g.reply(rq, r, nil) })
		return
	}
	g.topic(rq, c.Topic, highestOf("partitions", c.Partitions), func(t *model.Topic) {
		g.openThen(rq, c, func(o *call.ProducerOpened, r *call.OpenProducerCallResult) {
			fence := func(t *model.Topic, parts []model.Partition) {
				g.onEach(rq, t, parts, func(model.Partition) call.Request {
					return &call.Fence{Producer: o.ID, Epoch: o.Epoch}
				}, func([]call.Response) { g.reply(rq, r, nil) })
			}
			if len(c.Partitions) > 0 {
				fence(t, slices.Compact(slices.Sorted(slices.Values(c.Partitions))))
				return
			}
			// All of them, those too that this node has not heard of yet.
			fresh(g, rq, lookTopic(c.Topic, named{}), func(t *model.Topic) { fence(t, allPartitions(t)) })
		})
	})
}

func (g *Gateway) openThen(rq *request, c *call.OpenProducerCall,
	then func(*call.ProducerOpened, *call.OpenProducerCallResult)) {
	askFor(g, rq, model.MetaGroup, producerRequest(rq, c), func(o *call.ProducerOpened) {
		result := &call.OpenProducerCallResult{ID: o.ID, Epoch: o.Epoch}
		if c.ReserveEpochs {
			result.LastEpoch = o.Epoch + model.ReservedEpochs - 1
		}
		then(o, result)
	})
}

func allPartitions(t *model.Topic) []model.Partition {
	out := make([]model.Partition, len(t.Partitions))
	for i := range out {
		out[i] = model.Partition(i)
	}
	return out
}

// onEach asks every named partition and runs then when all have answered; the
// first error answers the request.
func (g *Gateway) onEach(rq *request, t *model.Topic, parts []model.Partition,
	req func(model.Partition) call.Request, then func([]call.Response)) {
	out := make([]call.Response, len(parts))
	left := len(parts)
	if left == 0 {
		then(out)
		return
	}
	for i, p := range parts {
		if err := (named{"partitions", p}).within(t); err != nil {
			g.reply(rq, nil, err) // an answer named it, not the client
			return
		}
		g.askUntil(rq, t.Partitions[p], req(p), rq.deadline, func(resp call.Response, err *model.Error) {
			if err != nil {
				g.reply(rq, nil, err)
				return
			}
			out[i] = resp
			if left--; left == 0 && !rq.done {
				then(out)
			}
		})
		if rq.done {
			return
		}
	}
}
