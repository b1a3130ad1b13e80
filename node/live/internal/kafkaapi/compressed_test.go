package kafkaapi_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/api/tapedeck/v1/tapedeckv1connect"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

const (
	eventCount       = 300
	batchHeaderBytes = 61
)

// fetchEvents checks that a fetch returns the rest of one batch of events, and returns its header and size.
func (c *cluster) fetchEvents(req *kmsg.FetchRequest) (header kmsg.RecordBatch, size int) {
	c.t.Helper()
	fetched, from := c.fetch(req)[0].RecordBatches, req.Topics[0].Partitions[0].FetchOffset
	got, want := must(kafkatest.Records(fetched)), kafkatest.Events(eventCount)[from%eventCount:]
	same := func(g kafkatest.Record, w kmsg.Record) bool {
		return bytes.Equal(g.Value, w.Value) && g.Offset%eventCount == w.TimestampDelta64
	}
	if !slices.EqualFunc(got, want, same) || got[0].Offset != from {
		c.t.Fatalf("a fetch at %d got %d records that are not the %d expected", from, len(got), len(want))
	}
	equal(c.t, "header", header.ReadFrom(fetched), nil)
	return header, len(fetched)
}

func TestConsumersGetTheBytesThatWereProduced(t *testing.T) {
	c := start(t, 1)
	for i, codec := range kafkatest.Codecs() {
		base, produced := int64(2*i*eventCount), codec.Batch(1000, kafkatest.Events(eventCount)...)
		c.produce(kafkatest.Produce("t", 0, produced), 0, base)
		c.produce(kafkatest.Produce("t", 0, produced), 0, base+eventCount)
		for _, limit := range []int{1, len(produced) * 3 / 2} {
			req := kafkatest.Fetch("t", base)
			req.Topics[0].Partitions[0].PartitionMaxBytes = int32(limit)
			header, size := c.fetchEvents(req)
			equal(t, codec.Name+": size", size, len(produced))
			equal(t, codec.Name+": has a leader epoch", header.PartitionLeaderEpoch > 0, true)
			equal(t, codec.Name+": same records", bytes.Equal(header.Records, produced[batchHeaderBytes:]), true)
		}
		if _, size := c.fetchEvents(kafkatest.Fetch("t", base+eventCount+1)); size > len(produced)*5/4 {
			t.Errorf("%s: a part of a batch of %d bytes has %d", codec.Name, len(produced), size)
		}
	}
}

func TestOldFetchVersionsGetNoZstd(t *testing.T) {
	c := start(t, 1)
	for i, codec := range kafkatest.Codecs() {
		base := int64(i * eventCount)
		c.produce(kafkatest.Produce("t", 0, codec.Batch(1000, kafkatest.Events(eventCount)...)), 0, base)
		req := kafkatest.Fetch("t", base)
		req.Version = 9
		want := kafka.Compression(codec.Type)
		if want == kafka.Zstd {
			want = kafka.Gzip
		}
		header, _ := c.fetchEvents(req)
		equal(t, codec.Name, kafka.Compression(header.Attributes), want)
	}
}

func TestBatchesThatNotEveryConsumerReadsAreConverted(t *testing.T) {
	c := start(t, 1)
	codecs := kafkatest.Codecs()
	lz4 := codecs[slices.IndexFunc(codecs, func(c kafkatest.Codec) bool { return c.Name == "lz4" })]
	for i, compress := range []func([]byte) []byte{
		func(raw []byte) []byte { return append(lz4.Compress(raw[:100]), lz4.Compress(raw[100:])...) },
		func(raw []byte) []byte { // pads the first record's length, which has two bytes
			return lz4.Compress(slices.Concat([]byte{raw[0], raw[1] | 0x80, 0x80, 0x80, 0x80, 0}, raw[2:]))
		},
	} {
		unusual, base := kafkatest.Codec{Type: lz4.Type, Compress: compress}, int64(i*eventCount)
		c.produce(kafkatest.Produce("t", 0, unusual.Batch(1000, kafkatest.Events(eventCount)...)), 0, base)
		header, _ := c.fetchEvents(kafkatest.Fetch("t", base))
		equal(t, "codec", kafka.Compression(header.Attributes), kafka.Gzip)
	}
}

func TestNativeCompressionReachesKafkaConsumers(t *testing.T) {
	c := start(t, 1)
	c.createTopic("u", 1, 1)
	ctx := t.Context()
	producer := must(c.native.NewProducer(ctx, "u", client.WithCompression(client.Zstd)))
	for _, r := range kafkatest.Events(eventCount) {
		equal(t, "publish", producer.PublishAsync(ctx, &client.Message{Key: r.Key, Payload: r.Value}, nil), nil)
	}
	equal(t, "close", producer.Close(ctx), nil)
	stored := must(c.native.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "u"})).GetPartitions()[0].GetBytes()
	fetched := c.fetch(kafkatest.Fetch("u", 0))[0].RecordBatches
	equal(t, "records", len(must(kafkatest.Records(fetched))), eventCount)
	if len(fetched) > int(stored)*5/4 {
		t.Errorf("%d stored bytes are fetched as %d", stored, len(fetched))
	}
}

func TestNativeClientsGetKafkaBatchesOnlyIfTheyAsk(t *testing.T) {
	c := start(t, 1)
	ctx, transport := t.Context(), connecthttp.NewTransport(http.DefaultClient, "http://"+c.Addresses()[0])
	api := tapedeckv1connect.NewPubSubServiceClient(connect.NewClient(transport))
	produced := kafkatest.Codecs()[0].Batch(1000, kafkatest.Events(eventCount)...)
	c.produce(kafkatest.Produce("t", 0, produced), 0, 0)
	maxBytes := uint32(3 * len(produced)) // less than the messages take
	for _, asks := range []bool{false, true} {
		name := fmt.Sprint("s-", asks)
		must(c.native.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: name,
			Start: &tapedeckv1.CreateSubscriptionRequest_Earliest{}}))
		fetched := must(api.Fetch(ctx,
			&tapedeckv1.FetchRequest{Topic: "t", MaxBytes: maxBytes, RawBatches: true, KafkaBatches: asks})).GetRanges()
		var pulled []*tapedeckv1.BatchRange
		eventually(t, "the pull has messages", func() bool {
			pulled = must(api.Pull(ctx, &tapedeckv1.PullRequest{Subscription: "t/" + name, Member: "m", MaxBytes: maxBytes,
				RawBatches: true, KafkaBatches: asks})).GetRanges()
			return len(pulled) > 0
		})
		for _, r := range slices.Concat(fetched, pulled) {
			v := must(batch.Parse(r.GetRun()))
			want := map[bool]batch.Compression{false: batch.S2, true: batch.Kafka}[asks]
			equal(t, "compression", v.Compression(), want)
			equal(t, "is whole", len(must(live.DecodeBatch(v))) == eventCount, asks)
			equal(t, "fits", len(v) <= int(maxBytes), true)
		}
		if asks {
			_, err := api.PublishBatch(ctx, &tapedeckv1.PublishBatchRequest{Topic: "t", Batch: fetched[0].GetRun()})
			if !strings.Contains(fmt.Sprint(err), "only for the Kafka listener") {
				t.Errorf("publishing it again: %v", err)
			}
		}
	}
}
