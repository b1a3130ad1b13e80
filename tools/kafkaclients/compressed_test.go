//go:build integration

package kafkaclients

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const (
	eventsPerBatch = 30
	eventsBegin    = 1_700_000_000_000 // the first timestamp
)

// compressedEvents returns two batches of each codec. A third of the records in the first ones have the same key.
func compressedEvents() (batches [][]byte, all, compacted []event) {
	codecs := slices.Repeat(kafkatest.Codecs(), 2)
	records := kafkatest.Events(len(codecs) * eventsPerBatch)
	for i := range records {
		isReplaced := i%3 == 0 && i < len(records)/2
		if isReplaced || i == len(records)-1 {
			records[i].Key = []byte("replaced")
		}
		e := event{Key: string(records[i].Key), Payload: string(records[i].Value), Number: fmt.Sprint(i)}
		all = append(all, e)
		if !isReplaced {
			compacted = append(compacted, e)
		}
	}
	for i, codec := range codecs {
		batches = append(batches, codec.Batch(eventsBegin, records[i*eventsPerBatch:][:eventsPerBatch]...))
	}
	return batches, all, compacted
}

// produceBatches stores batches in partition 0.
func (c *cluster) produceBatches(topic string, batches [][]byte) {
	c.awaitPartition(topic, func(p *tapedeckv1.PartitionInfo) bool { return p.GetLeader() != "" })
	conn := &kafkatest.Conn{Conn: must(net.Dial("tcp", c.brokers[0]))}
	defer func() { _ = conn.Close() }()
	for _, b := range batches {
		resp := must(conn.Call(kafkatest.Produce(topic, 0, b))).(*kmsg.ProduceResponse)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
			c.t.Fatalf("a batch for %s got code %d", topic, code)
		}
	}
}

func (c *cluster) awaitPartition(topic string, done func(*tapedeckv1.PartitionInfo) bool) {
	c.t.Helper()
	check(c.t, c.Await(c.context(), stepTimeout, func(ctx context.Context) error {
		described, err := c.Nodes[0].Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
		if err == nil && !done(described.GetPartitions()[0]) {
			return fmt.Errorf("%s is still at %v", topic, described.GetPartitions()[0])
		}
		return err
	}))
}

func TestIntegrationEveryCodecReachesEveryReader(t *testing.T) {
	store := "file://" + t.TempDir()
	c := start(t, false, "--object-store", store, "--segment-age", "1s", "--pubsub", "--push-allow", "loopback")
	cli := c.CLI()
	batches, all, compacted := compressedEvents()
	end := uint64(len(all))
	topics := map[string][]event{"events": all, "state": compacted}
	readAll := func(stage string) {
		for topic, want := range topics {
			c.checkReaders(stage, topic, want)
		}
	}
	check(t, cli.RunAll(c.context(), "topic create events --partitions 1",
		"topic create state --partitions 1 --cleanup compact --max-compaction-lag 1s"))
	for topic := range topics {
		c.produceBatches(topic, batches)
	}
	c.awaitPartition("state", func(p *tapedeckv1.PartitionInfo) bool { return p.GetCompaction().GetCompactedEnd() == end })
	readAll("disk")

	c.Stop()
	for topic, want := range topics {
		c.checkDirectory(topic, want)
	}
	check(t, c.Start(c.context()))
	for topic := range topics {
		check(t, cli.RunAll(c.context(), "topic update "+topic+" --local-retention 1s"))
	}
	for topic := range topics {
		c.awaitPartition(topic, func(p *tapedeckv1.PartitionInfo) bool {
			tier := p.GetTiering()
			return tier.GetLocalStart() == end && tier.GetLocalBytes() == 0 && tier.GetBackupEnd() == end
		})
	}
	readAll("store")

	c.Stop()
	for _, n := range c.Nodes {
		check(t, os.RemoveAll(n.Data))
	}
	check(t, c.Connect()) // clients refuse another cluster
	check(t, c.Start(c.context()))
	// Each push subscription in the backup is a warning, which sets the exit code.
	err := cli.RunAll(c.context(), "restore --take-ownership --accept-warnings --from "+store)
	if err != nil && !strings.Contains(err.Error(), "its only warnings are about push subscriptions") {
		t.Fatal(err)
	}
	readAll("restored")
}

// wireBytes counts the bytes of a franz-go client's requests and responses of one API.
type wireBytes struct {
	key           kmsg.Key
	written, read atomic.Int64
}

func (w *wireBytes) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == w.key.Int16() {
		w.written.Add(int64(e.BytesWritten))
		w.read.Add(int64(e.BytesRead))
	}
}

func TestIntegrationConsumersGetNoMoreBytesThanWereProduced(t *testing.T) {
	c := start(t, false)
	events := kafkatest.Events(20_000)
	for name, codec := range map[string]kgo.CompressionCodec{"gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()} {
		c.createTopic(name, 2)
		var records []*kgo.Record
		for _, e := range events {
			records = append(records, &kgo.Record{Topic: name, Key: e.Key, Value: e.Value})
		}
		produced, fetched := &wireBytes{key: kmsg.Produce}, &wireBytes{key: kmsg.Fetch}
		producer := c.franz(kgo.ProducerBatchCompression(codec), kgo.WithHooks(produced))
		check(t, producer.ProduceSync(c.context(), records...).FirstErr())
		// The limit is below the size of most batches.
		c.consume(name, len(records), kgo.WithHooks(fetched), kgo.FetchMaxPartitionBytes(20_000))
		ratio := float64(fetched.read.Load()) / float64(produced.written.Load())
		t.Logf("%s: %d bytes produced, %.3f times as many fetched", name, produced.written.Load(), ratio)
		if ratio > 1.1 {
			t.Fail()
		}
	}
}
