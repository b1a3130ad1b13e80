package contract

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

const (
	tombstoneRetention = 12 * time.Second
	watchInterval      = 20 * time.Millisecond
)

// compactionRun is the state of the compaction contract. Its topic has one partition.
type compactionRun struct {
	*cluster
	cleanup  model.Cleanup
	keys     int
	producer *call.OpenProducerCallResult
	sequence model.Sequence
	batches  int
	written  []written // by offset
	start    model.Offset
}

// written is the model of one message.
type written struct {
	batch.Message
	sent        time.Duration
	uncompacted time.Duration // the last time at which no replica was seen to have compacted it; see watchTombstones
}

// compaction updates and deletes keys while leaders fail. Every kind of reader must end with the latest
// value of each key, also after a restore, and the disk must end with little more.
func compaction(c *cluster) {
	l, keys := &c.options.Limits, random.Pick(c.rand, 4, 15, 40)
	l.SegmentBytes, l.SegmentAge = 2<<10, random.Pick(c.rand, time.Second/2, 2*time.Second)
	l.CompactionKeys, l.CompactionRate = random.Pick(c.rand, keys*3/4, 0), random.Pick(c.rand, 8<<10, 64<<10, 0)
	c.options.Harm.MixedSettings = 0
	if c.coin() {
		c.options.Objects.Latency = 10 * time.Millisecond
	}
	c.start(1)
	r := &compactionRun{cluster: c, keys: keys, producer: c.openProducer("p"),
		cleanup: model.Cleanup{Policy: model.CleanupCompact, TombstoneRetention: tombstoneRetention,
			MinLag: random.Pick(c.rand, 0, 0, 2*time.Second), MaxLag: 3 * time.Second}}
	if c.Objects.Store != nil && c.coin() {
		r.admin(&call.UpdateTopic{Name: "t", Settings: model.TopicSettings{LocalRetentionTime: time.Second}})
	}
	r.watchTombstones()
	first := r.write(5)
	r.configure(r.cleanup)
	r.refused(model.InvalidArgument, publishTo(0, r.messages(1)...),
		&call.PublishBatch{Topic: "t", Batch: batch.Encode(r.messages(1), batch.Options{})})
	for range 5 {
		r.write(1 + c.rand.IntN(4))
		random.Pick(c.rand, r.failInPass, r.failInPass, r.disrupt, r.slowReader, r.laggingReplica, r.vanishingDelivery,
			r.deleteRecords, r.checkSubscription, r.readUnderWrongClocks)()
		r.checkFetch()
	}
	if r.batches < model.ProducerMemory {
		got := r.must(first).(*call.PublishResult).Results[0]
		r.require(got.Duplicate && got.Offset == 0, "the retry of a compacted batch got %+v", got)
	}
	if c.Objects.Store != nil {
		r.restoreInPass()
	}
	r.checkSettled()
	r.checkSubscription()
	r.checkRetention()
	c.checkIdle()
	c.compactAtSizeLimit()
}

func (r *compactionRun) configure(c model.Cleanup) {
	r.admin(&call.WithOptions{Request: &call.UpdateTopic{Name: "t"}, Options: call.Options{Cleanup: c}})
	r.settle()
}

// write publishes batches of updates and deletions, and returns the first request.
func (r *compactionRun) write(batches int) (first *call.Publish) {
	for i := range batches {
		messages := r.messages(1 + r.rand.IntN(10))
		for j := range messages {
			if messages[j].Key = fmt.Append(nil, "k", r.rand.IntN(r.keys)); r.rand.IntN(4) == 0 {
				messages[j] = tombstone(messages[j].Key)
			}
		}
		if q := r.append(messages); i == 0 {
			first = q
		}
	}
	return first
}

func tombstone(key []byte) batch.Message {
	return batch.Message{Key: key,
		Attributes: []batch.Attribute{{Name: batch.TombstoneAttribute, Value: batch.TombstoneValue}}}
}

func (r *compactionRun) append(messages []batch.Message) *call.Publish {
	q := publishTo(0, messages...)
	q.Producer, q.Epoch, q.Sequence = r.producer.ID, r.producer.Epoch, r.sequence
	if r.batches > 0 && r.rand.IntN(3) == 0 {
		got := r.must(&call.PublishBatch{Topic: "t", Batch: batch.Encode(messages, batch.Options{Producer: q.Producer,
			Epoch: q.Epoch, Sequence: q.Sequence, MapVersion: 1, Compression: batch.Zstd, Pack: world.Compress})})
		r.equal("offset", got.(*call.PublishBatchResult).Base, len(r.written))
	} else {
		r.equal("offset", r.must(q).(*call.PublishResult).Results[0].Offset, len(r.written))
	}
	for _, m := range messages {
		r.written = append(r.written, written{Message: m, sent: r.Loop.Now})
	}
	r.sequence, r.batches = r.sequence+model.Sequence(len(messages)), r.batches+1
	return q
}

// replaceAll deletes or updates every key.
func (r *compactionRun) replaceAll() {
	messages := r.messages(r.keys)
	for i := range messages {
		if messages[i].Key = fmt.Append(nil, "k", i); i < r.keys-1 && r.coin() {
			messages[i] = tombstone(messages[i].Key)
		}
	}
	r.append(messages)
}

func (r *compactionRun) end() model.Offset { return model.Offset(len(r.written)) }

func (r *compactionRun) awaitCompacted() {
	r.resolves(func() string {
		switch log := r.log("t"); {
		case log == nil:
			return "the partition has no leader"
		case log.CompactedEnd() != r.end():
			return fmt.Sprintf("the log ends at %d, and its compaction is at %+v", r.end(), log.CompactionStatus())
		}
		return ""
	})
}

// view is the state that a reader builds.
type view struct {
	next   model.Offset
	values map[string]model.Offset
	seen   map[model.Offset]bool
}

func (r *compactionRun) newView() *view {
	return &view{next: r.start, values: map[string]model.Offset{}, seen: map[model.Offset]bool{}}
}

// apply checks that batches have the messages that were written at their offsets.
func (r *compactionRun) apply(v *view, batches []batch.View) {
	for _, b := range batches {
		messages, err := b.Messages(world.Decompress)
		r.require(err == nil && b.Next() <= r.end(), "batch [%d, %d): %v", b.Base(), b.Next(), err)
		for i, m := range messages {
			o := b.Base() + model.Offset(i)
			r.equal(fmt.Sprint("offset ", o), m, r.written[o].Message)
			if last, ok := v.values[string(m.Key)]; !ok || o > last {
				v.values[string(m.Key)] = o
			}
			v.seen[o] = true
		}
	}
}

// take applies the response to a fetch.
func (r *compactionRun) take(v *view, got *call.FetchResult) {
	n := len(got.Batches)
	r.require(n > 0 && got.Batches[0].Base() >= v.next && got.Next == got.Batches[n-1].Next(),
		"a fetch at %d ends at %d with %d batches", v.next, got.Next, n)
	r.apply(v, got.Batches)
	v.next = got.Next
}

func (r *compactionRun) fetchUpTo(v *view, end model.Offset) {
	for v.next < end {
		r.take(v, r.must(&call.Fetch{Topic: "t", Offset: v.next, MaxMessages: random.Pick[uint32](r.rand, 0, 0, 3),
			MaxBytes: random.Pick[uint32](r.rand, 0, 0, 300)}).(*call.FetchResult))
	}
}

// checkView requires the latest message of each key, except for expired tombstones.
func (r *compactionRun) checkView(v *view) {
	latest := map[string]model.Offset{}
	for o := r.start; o < r.end(); o++ {
		latest[string(r.written[o].Key)] = o
		r.require(v.seen[o] || r.Loop.Now-r.written[o].sent >= r.cleanup.MinLag-time.Second,
			"offset %d was removed before the minimum lag", o)
	}
	for _, key := range slices.Sorted(maps.Keys(latest)) {
		want := latest[key]
		got, ok := v.values[key]
		expired := r.written[want].IsTombstone() && r.Loop.Now-r.written[want].sent >= tombstoneRetention
		r.require(ok && got == want || expired && (!ok || r.written[got].IsTombstone()),
			"key %s is at offset %d (%v), and its latest message at %d", key, got, ok, want)
	}
}

func (r *compactionRun) checkFetch() *view {
	v := r.newView()
	r.fetchUpTo(v, r.end())
	r.checkView(v)
	return v
}
