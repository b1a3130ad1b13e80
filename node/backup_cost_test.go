package node_test

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/simstore"
)

// These give the figures in docs/reference/storage.md.
var (
	busyPartitions = flag.Int("backup-partitions", 4, "busy partitions of TestBackupCost")
	busyFor        = flag.Duration("backup-age", 2*time.Minute, "how long they are busy before it counts")
	countedFor     = flag.Duration("backup-count", 2*time.Minute, "how long it counts")
)

// meter counts requests and the bytes written.
type meter struct {
	*simstore.Store
	counts map[string]float64
}

func (m *meter) Put(key string, body io.ReadSeeker, size int64) error {
	for _, kind := range []string{"data", "manifest"} {
		if strings.Contains(key, "/"+kind+"/") {
			m.counts["bytes of "+kind] += float64(size)
		}
	}
	return m.Store.Put(key, body, size)
}

// It uses the default timing and limits.
func TestBackupCost(t *testing.T) {
	store := &meter{Store: simstore.New(), counts: map[string]float64{}}
	store.Request = func(operation, key string) {
		if strings.HasSuffix(key, "/marker") {
			operation += " marker"
		}
		store.counts[operation]++
	}
	c := newClusterOn(t, 1, core.Config{}, store)
	c.createTopic("t", uint32(*busyPartitions), 1)
	var messageBytes float64
	var oldest time.Duration
	run := func(d time.Duration, isBusy bool) {
		const pause = 10 * time.Second
		for end := c.now.Add(d); c.now < end; {
			next := c.now.Add(pause)
			for p := 0; isBusy && p < *busyPartitions; p++ {
				v := batch.Encode([]batch.Message{{Payload: make([]byte, 100)}}, batch.Options{})
				must[*call.PublishBatchResult](t)(c.call("n1",
					&call.PublishBatch{Topic: "t", Partition: model.Partition(p), Batch: v}))
				messageBytes += float64(len(v))
			}
			c.pass(next.Sub(c.now))
			oldest = max(oldest, c.nodes["n1"].host.Shard().Tier().MessagesAge)
		}
	}
	run(*busyFor, true)
	clear(store.counts)
	messageBytes = 0
	run(*countedFor, true)

	perMinute := map[string]string{"bytes of batches": fmt.Sprintf("%.0f", messageBytes/countedFor.Minutes())}
	for name, count := range store.counts {
		perMinute[name] = fmt.Sprintf("%.1f", count/countedFor.Minutes())
	}
	t.Logf("per minute: %v; highest age: %v", perMinute, oldest)
	if oldest < 20*time.Second || oldest > time.Minute {
		t.Errorf("the backup's highest age is %v", oldest)
	}
	if puts := store.counts["put"] / countedFor.Minutes() / float64(*busyPartitions); puts > 3.2 {
		t.Errorf("%.1f writes per partition and minute", puts)
	}

	run(time.Minute, false)
	for _, p := range must[*call.GetTopicResult](t)(c.call("n1", &call.GetTopic{Name: "t"})).Partitions {
		if p.Tier.BackupEnd != p.HighWatermark {
			t.Fatalf("after a minute, partition %d has saved %d of %d", p.Partition, p.Tier.BackupEnd, p.HighWatermark)
		}
	}
	clear(store.counts)
	run(2*time.Minute, false)
	if store.counts["put"]+store.counts["delete"] > 0 {
		t.Errorf("idle partitions have caused %v", store.counts)
	}
	t.Logf("idle for two minutes: %v", store.counts)
}
