package kafkaapi_test

import (
	"context"
	"reflect"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestLargeRecordsSurviveRedriveAndRepublishing(t *testing.T) {
	c := start(t, 1)
	ctx := t.Context()
	for _, topic := range []string{"u", "dead"} {
		c.createTopic(topic, 1, 1)
	}
	must(c.native.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "u", Name: "s",
		Start:               &tapedeckv1.CreateSubscriptionRequest_Earliest{},
		MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"}))
	records := kafkatest.LargeRecords()
	for i, r := range records {
		var codec kafkatest.Codec
		if i%2 == 0 {
			codec = kafkatest.Codecs()[i]
		}
		c.produce(kafkatest.Produce("u", 0, codec.Batch(0, r)), 0, int64(i))
	}
	tooLarge := kmsg.Record{Headers: []kmsg.Header{{Value: make([]byte, 1<<20+100)}}}
	c.produce(kafkatest.Produce("u", 0, kafkatest.Batch(kmsg.RecordBatch{ProducerID: -1}, nil, tooLarge)),
		kafka.MessageTooLarge, -1)

	subscriber := must(c.native.Subscribe(ctx, "u/s"))
	subscribed, unsubscribe := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		_ = subscriber.Run(subscribed, func(_ context.Context, m *client.Message) error {
			m.Nack(client.NackNow)
			return nil
		})
	})
	eventually(t, "all are dead letters", func() bool {
		dead := must(c.native.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: "dead"}))
		return dead.GetPartitions()[0].GetHighWatermark() == uint64(len(records))
	})
	unsubscribe()
	running.Wait()
	equal(t, "redrive", must(c.native.Redrive(ctx, client.RedriveRequest{Topic: "dead", To: "u"})),
		client.RedriveResult{Redriven: len(records)})
	eventually(t, "all are redriven", func() bool {
		return c.fetch(kafkatest.Fetch("u", 0))[0].HighWatermark == int64(2*len(records))
	})
	producer := must(c.native.NewProducer(ctx, "u"))
	for offset := range records {
		fetched := must(c.native.Fetch(ctx, client.FetchRequest{Topic: "u", Offset: uint64(offset), MaxMessages: 1}))
		must(producer.Publish(ctx, fetched.Messages[0]))
	}
	equal(t, "close", producer.Close(ctx), nil)

	for offset := range 3 * len(records) {
		got := must(kafkatest.Records(c.fetch(kafkatest.Fetch("u", int64(offset)))[0].RecordBatches))[0]
		r := records[offset%len(records)]
		want := kafkatest.Record{Offset: int64(offset), Timestamp: r.TimestampDelta64, Key: r.Key, Value: r.Value,
			Headers: r.Headers}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("offset %d differs", offset)
		}
	}
}
