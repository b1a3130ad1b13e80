package node_test

import (
	"bytes"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

var s2Block = batch.Options{Compression: batch.S2,
	Pack: func(dst, raw []byte) []byte { return append(dst, s2.Encode(nil, raw)...) }}

// unpackOutsideSteps fails the test if it is called from Shard.Step.
func unpackOutsideSteps(t *testing.T, calls *int) batch.Unpack {
	return func(_ batch.Compression, packed []byte, _ int) ([]byte, error) {
		if *calls++; bytes.Contains(debug.Stack(), []byte("(*Shard).Step")) {
			t.Fatal("a batch is decompressed inside a step")
		}
		return s2.Decode(nil, packed)
	}
}

func (c *cluster) publishBatch(v batch.View) {
	c.t.Helper()
	must[*call.PublishBatchResult](c.t)(c.call("n1", &call.PublishBatch{Topic: "orders", Batch: v.Clone()}))
}

func (c *cluster) subscribeWith(settings model.SubscriptionSettings) {
	c.t.Helper()
	must[*call.CreateSubscriptionCallResult](c.t)(c.call("n2",
		&call.CreateSubscriptionCall{Topic: "orders", Name: "s", Settings: settings}))
}

func TestFilterDecompressesOutsideSteps(t *testing.T) {
	calls := 0
	c := newClusterWith(t, 3, core.Config{Workers: 2, Unpack: unpackOutsideSteps(t, &calls)})
	c.createTopic("orders", 1, 3)
	c.subscribeWith(model.SubscriptionSettings{Filter: "has(attributes.wanted)"})
	large := batch.Encode([]batch.Message{{Payload: make([]byte, 1e6)}}, s2Block)
	for range 100 {
		c.publishBatch(large)
	}
	c.publishBatch(batch.Encode([]batch.Message{{Attributes: []batch.Attribute{{Name: "wanted"}}}}, s2Block))
	calls = 0
	pull := &call.Pull{Subscription: "orders/s", Member: "a"}
	if must[*call.PullResult](t)(c.call("n3", pull)); calls > 64 {
		t.Fatalf("one round of a pull decompressed %d MB", calls)
	}
	pull.Wait = 10 * time.Second
	r := must[*call.PullResult](t)(c.call("n3", pull))
	if len(r.Ranges) != 1 || r.Ranges[0].From != 100 || calls != 101 {
		t.Fatalf("%d ranges after %d decompressions; want offset 100 after 101", len(r.Ranges), calls)
	}
}

func TestStepBudgetSpreadsReadersOverSteps(t *testing.T) {
	c := newClusterWith(t, 1, core.Config{Workers: 2, Limits: core.Limits{StepBytes: 250_000}})
	c.createTopic("orders", 1, 1)
	c.publish("n1", "orders", "", "first")
	n := c.nodes["n1"]
	clear(n.replies)
	for id := range uint64(50) {
		n.host.Step(core.Request{ID: 1e9 + id, Deadline: c.now.Add(time.Minute),
			Call: &call.Fetch{Topic: "orders", Offset: 1, Wait: 30 * time.Second}})
	}
	n.host.Step(core.Request{ID: 2e9, Deadline: c.now.Add(time.Minute),
		Call: &call.Publish{Topic: "orders", Messages: []batch.Message{{Payload: make([]byte, 100_000)}}}})
	if w := n.host.Shard().Work(); w.StepBytes != 0 || w.Started != 1 {
		t.Fatalf("a large publish is encoded in the step: %+v", w)
	}
	before := 0
	c.until("all responses", func() bool {
		if len(n.replies) > before+4 {
			t.Fatalf("one step sent %d responses of 100 kB", len(n.replies)-before)
		}
		before = len(n.replies)
		return before == 51
	})
	for id := range uint64(50) {
		if r := n.replies[1e9+id]; must[*call.FetchResult](t)(r.result, r.err).Next != 2 {
			t.Fatalf("reader %d got nothing", id)
		}
	}
}

// withUndecodableBatch stores good messages at offsets 0 and 4 and an undecodable batch
// between them. Nodes without Unpack store it unverified, as earlier releases did.
func withUndecodableBatch(t *testing.T) (*cluster, batch.View) {
	c := newClusterWith(t, 3, core.Config{Workers: 2})
	c.createTopic("orders", 1, 3)
	c.createTopic("dead", 1, 3)
	bad := batch.Encode(make([]batch.Message, 3), batch.Options{Compression: batch.S2,
		Pack: func(dst, _ []byte) []byte { return append(dst, "\xff\x06\x00\x00S2sTwO"...) }})
	c.publish("n1", "orders", "", "before")
	c.publishBatch(bad)
	c.publishBatch(batch.Encode([]batch.Message{{Payload: []byte("after")}}, s2Block))
	c.cfg.Unpack = unpackOutsideSteps(t, new(int))
	for _, id := range c.names {
		c.crash(id)
		c.start(id)
	}
	return c, bad
}

// pullAndAck returns the offsets of one pull, which must all be decodable.
func (c *cluster) pullAndAck(sequence uint64, wait time.Duration) (offsets []model.Offset) {
	c.t.Helper()
	r := must[*call.PullResult](c.t)(c.call("n3",
		&call.Pull{Subscription: "orders/s", Member: "a", PullSequence: sequence, Wait: wait}))
	for _, g := range r.Ranges {
		for _, v := range g.Batches {
			if _, err := v.Messages(c.cfg.Unpack); err != nil {
				c.t.Fatalf("the consumer got %+v: %v", g.Range, err)
			}
		}
		for o := g.From; o < g.To; o++ {
			offsets = append(offsets, o)
			must[*call.AckCallResult](c.t)(c.call("n1", &call.Ack{Subscription: "orders/s", Member: "a",
				Generation: r.Generation, Offsets: []call.PartitionOffset{{Offset: o}}}))
		}
	}
	return offsets
}

func TestStoredUndecodableBatchIsDeadLettered(t *testing.T) {
	for name, settings := range map[string]model.SubscriptionSettings{
		"ordered":     {MaxAttempts: 3},
		"one attempt": {MaxAttempts: 1},
		"filtered":    {MaxAttempts: 3, Filter: "true"},
		"shared":      {MaxAttempts: 3, Mode: model.ModeShared},
		"key order":   {MaxAttempts: 3, Mode: model.ModeShared, KeyOrdered: true},
	} {
		for _, wait := range []time.Duration{0, time.Second} {
			t.Run(fmt.Sprint(name, " ", wait), func(t *testing.T) {
				c, bad := withUndecodableBatch(t)
				settings.DeadLetterTopic = "dead"
				c.subscribeWith(settings)
				var offsets []model.Offset
				for sequence := range uint64(20) {
					offsets = append(offsets, c.pullAndAck(sequence+1, wait)...)
					c.pass(100 * time.Millisecond)
				}
				letters := c.fetchAll("n1", "dead", 0)
				if !slices.Equal(offsets, []model.Offset{0, 4}) || len(letters) != 3 {
					t.Fatalf("delivered %v and %d dead letters; want [0 4] and 3", offsets, len(letters))
				}
				if v, err := batch.Parse([]byte(strings.Join(letters, ""))); err != nil || !bytes.Equal(v.Body(), bad.Body()) {
					t.Fatalf("the dead letters do not add up to the batch: %v", err)
				}
			})
		}
	}
}

func TestStoredUndecodableBatchIsDeliveredAlone(t *testing.T) {
	c, _ := withUndecodableBatch(t)
	c.subscribeWith(model.SubscriptionSettings{})
	if offsets := c.pullAndAck(0, 5*time.Second); !slices.Equal(offsets, []model.Offset{0}) {
		t.Fatalf("the first pull returned %v", offsets)
	}
	r := must[*call.PullResult](t)(c.call("n3", &call.Pull{Subscription: "orders/s", Member: "a"}))
	if len(r.Ranges) != 1 || r.Ranges[0].From != 1 || r.Ranges[0].To != 4 {
		t.Fatalf("the second pull returned %+v", r.Ranges)
	}
}

func TestLargeMessageIsNotStarvedBySmallOnes(t *testing.T) {
	c := newCluster(t, 3, core.Limits{})
	c.createTopic("orders", 2, 1)
	c.subscribeWith(model.SubscriptionSettings{})
	publish := func(p model.Partition, size int) {
		must[*call.PublishResult](t)(c.call("n1", &call.Publish{Topic: "orders", HasPartition: true, Partition: p,
			Messages: []batch.Message{{Payload: make([]byte, size)}}}))
	}
	publish(1, 5000)
	// At its leader, partition 0 always responds first.
	via := must[*call.GetTopicResult](t)(c.call("n1", &call.GetTopic{Name: "orders"})).Partitions[0].Leader
	for sequence := range uint64(20) {
		publish(0, 10)
		r := must[*call.PullResult](t)(c.call(via,
			&call.Pull{Subscription: "orders/s", Member: "a", PullSequence: sequence + 1, MaxBytes: 1000}))
		if len(r.Ranges) != 1 {
			t.Fatalf("%d ranges do not fit into max_bytes", len(r.Ranges))
		}
		if r.Ranges[0].Partition == 1 {
			return
		}
	}
	t.Fatal("the large message was never delivered")
}
