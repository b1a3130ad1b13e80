//go:build integration

package kafkaclients

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The handlers of the member that must give up a partition hang, so a rebalance that stopped the group would not end.
// The test therefore needs no limit on a pause. It only logs the longest.
func TestIntegrationAJoinPausesNoOtherMember(t *testing.T) {
	const members, partitions, rounds = 50, 100, 10
	c := start(t, false)
	c.createTopic("t", partitions)
	w := &ownerWatch{hasOwner: map[int32]bool{}, reads: map[int32]int{}, resumed: make(chan struct{})}
	resume := sync.OnceFunc(func() { close(w.resumed) })
	defer resume()
	for range members {
		w.join(c)
	}
	c.awaitGroup("g", func(g *group) bool { return stable(g, members) })
	c.await("all partitions to have owners", func(context.Context) bool { return w.owned() == partitions })
	producer := c.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sent := 0
	// round writes to each partition, and returns how long it takes until all that are not revoked were read.
	round := func() time.Duration {
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "t", Partition: p})
		}
		began := time.Now()
		check(t, producer.ProduceSync(c.context(), records...).FirstErr())
		sent++
		c.await("the members to read", func(context.Context) bool { return w.haveRead(sent) })
		return time.Since(began)
	}
	round()
	var before, during time.Duration
	for range rounds {
		before = max(before, round())
	}

	w.update(func() { w.hangs = true })
	w.join(c)
	for ctx := c.context(); w.owned() == partitions; check(t, ctx.Err()) {
		during = max(during, round())
	}
	for range rounds {
		during = max(during, round())
	}
	c.awaitGroup("g", func(g *group) bool { return g.Group.State == "Reconciling" })
	resume()
	c.awaitGroup("g", func(g *group) bool { return stable(g, members+1) })
	c.await("the new member to have its partition", func(context.Context) bool { return w.owned() == partitions })
	round()
	w.update(func() {
		if w.revocations != 1 {
			t.Errorf("%d partitions were revoked or lost, want only the new member's", w.revocations)
		}
	})
	t.Logf("the slowest round took %v before the join, and %v during it", before, during)
}

// ownerWatch follows the callbacks and reads of a group's members.
type ownerWatch struct {
	resumed chan struct{}

	mu          sync.Mutex
	hasOwner    map[int32]bool
	reads       map[int32]int // the offset after the last record that was read
	hangs       bool          // a revocation lasts until resumed is closed
	revocations int           // since hangs was set
}

func (w *ownerWatch) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *ownerWatch) join(c *cluster) {
	member := c.franz(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ServerSideBalancer(),
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.OnPartitionsAssigned(w.assigned), kgo.OnPartitionsRevoked(w.revoked), kgo.OnPartitionsLost(w.revoked))
	ctx := c.t.Context()
	go func() {
		for ctx.Err() == nil {
			for r := range member.PollFetches(ctx).RecordsAll() {
				w.update(func() { w.reads[r.Partition] = int(r.Offset) + 1 })
			}
		}
	}()
}

func (w *ownerWatch) assigned(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
	for _, p := range topics["t"] {
		w.update(func() { w.hasOwner[p] = true })
	}
}

func (w *ownerWatch) revoked(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
	hangs := false
	for _, p := range topics["t"] {
		w.update(func() {
			delete(w.hasOwner, p)
			if hangs = w.hangs; hangs {
				w.revocations++
			}
		})
	}
	if hangs {
		<-w.resumed
	}
}

func (w *ownerWatch) owned() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.hasOwner)
}

// haveRead reports whether each partition that has an owner was read up to an offset.
func (w *ownerWatch) haveRead(end int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for p := range w.hasOwner {
		if w.reads[p] < end {
			return false
		}
	}
	return true
}
