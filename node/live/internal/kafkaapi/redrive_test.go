package kafkaapi_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func TestARedrivenRecordReturnsToItsPartition(t *testing.T) {
	c, ctx := start(t, 1), t.Context()
	c.createTopic("u", 2, 1)
	c.createTopic("other", 2, 1)
	c.createTopic("dead", 1, 1)
	must(c.native.CreateSubscription(ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "u", Name: "s",
		MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"}))
	record := kmsg.Record{Key: []byte("ann"), Value: []byte("v")}
	hashed := client.PartitionFor(record.Key, 2, tapedeckv1.KeyHash_KEY_HASH_MURMUR2)
	chosen := 1 - hashed
	c.produce(kafkatest.Produce("u", int32(chosen), kafkatest.Codec{}.Batch(0, record)), 0, 0)
	must(c.native.SkipMessage(ctx,
		&tapedeckv1.SkipMessageRequest{Subscription: "u/s", Partition: &chosen, Offset: new(uint64(0))}))
	eventually(t, "the dead letter", func() bool { return c.fetch(kafkatest.Fetch("dead", 0))[0].HighWatermark == 1 })

	first := []*tapedeckv1.LetterPosition{{}}
	for _, r := range []client.RedriveRequest{{}, {To: "u"}, {}, {To: "other"}} {
		r.Topic, r.Positions = "dead", first
		must(c.native.Redrive(ctx, r))
	}
	equal(t, "the key's partition", values(c.fetch(kafkatest.Fetch("u", 0, 0))[chosen]), "0=v 2=v")
	// The copies for the subscription are in the same partition. A consumer gets past the last one without a record.
	last := c.fetch(kafkatest.Fetch("u", 3*int64(1-chosen), 3*int64(chosen)))[chosen]
	equal(t, "the end", last.HighWatermark, 4)
	equal(t, "the last copy", values(last), "")
	equal(t, "has an empty batch", len(last.RecordBatches) > 0, true)
	equal(t, "another topic", c.fetch(kafkatest.Fetch("other", 0, 0))[hashed].HighWatermark, 1)
}
