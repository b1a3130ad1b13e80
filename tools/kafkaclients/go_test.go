//go:build integration

package kafkaclients

import (
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/client"
)

const keys = 100

func numbered(topic string, n int) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: fmt.Append(nil, n%keys), Value: fmt.Append(nil, n)}
}

// checkNumbered requires each of the first count numbered records once, in order per key.
func checkNumbered(t *testing.T, records []*kgo.Record, count int) {
	var seen [keys]int
	for _, r := range records {
		n := must(strconv.Atoi(string(r.Value)))
		if want := seen[n%keys]*keys + n%keys; n != want {
			t.Fatalf("partition %d has record %d at offset %d, want %d", r.Partition, n, r.Offset, want)
		}
		seen[n%keys]++
	}
	if len(records) != count {
		t.Fatalf("got %d records, want %d", len(records), count)
	}
}

func TestIntegrationFranzGoSurvivesKills(t *testing.T) {
	const count = 500_000
	c := start(t, false)
	c.createTopic("t", 6)
	consumed := make(chan []*kgo.Record, 1)
	go func() {
		defer close(consumed)
		consumed <- c.consume("t", count)
	}()
	producer, ctx := c.franz(), c.context()
	var failed atomic.Int64
	for n := range count {
		if victim := n / (count / 4); n%(count/4) == 0 && victim > 0 {
			c.Nodes[victim-1].Kill() // with batches in flight
		} else if n%(count/4) == count/8 && victim > 0 {
			check(t, c.Nodes[victim-1].Start(ctx))
		}
		producer.Produce(ctx, numbered("t", n), func(_ *kgo.Record, err error) {
			if err != nil && failed.Add(1) == 1 {
				t.Error(err)
			}
		})
	}
	check(t, producer.Flush(ctx))
	checkNumbered(t, <-consumed, count)
	checkNumbered(t, c.consume("t", count), count)
}

func TestIntegrationFranzGoAndNativeClients(t *testing.T) {
	c := start(t, false)
	c.createTopic("t", 1)
	ctx, native := c.context(), c.Nodes[0].Client
	record := &kgo.Record{Topic: "t", Value: []byte("kafka"), Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}}}
	check(t, c.franz().ProduceSync(ctx, record).FirstErr())
	producer := must(native.NewProducer(ctx, "t"))
	must(producer.Publish(ctx, &client.Message{Payload: []byte("native"), Attributes: map[string]string{"b": "2"}}))
	check(t, producer.Close(ctx))
	if m := must(native.Fetch(ctx, client.FetchRequest{Topic: "t"})).Messages[0]; string(m.Payload) != "kafka" ||
		fmt.Sprint(m.Attributes) != "map[a:1]" || m.EventTime.UnixMilli() != record.Timestamp.UnixMilli() {
		t.Errorf("the native client got %+v", m)
	}
	if r := c.consume("t", 2)[1]; fmt.Sprintf("%s %s", r.Value, r.Headers) != "native [{b 2}]" || r.Key != nil {
		t.Errorf("franz-go got %+v", r)
	}
	_, _, err := c.franz(kgo.TransactionalID("t")).ProducerID(ctx)
	if !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		t.Errorf("a transactional producer got %v", err)
	}
}

func TestIntegrationSarama(t *testing.T) {
	c := start(t, false)
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	admin := must(sarama.NewClusterAdmin(c.brokers, config))
	check(t, admin.CreateTopic("Sarama", &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 3}, false))
	if topics := must(admin.ListTopics()); topics["Sarama"].ReplicationFactor != 3 {
		t.Errorf("got topics %v", topics)
	}
	codecs := []sarama.CompressionCodec{sarama.CompressionNone, sarama.CompressionGZIP, sarama.CompressionSnappy,
		sarama.CompressionLZ4, sarama.CompressionZSTD}
	for i, codec := range codecs {
		config := *config
		if config.Producer.Compression = codec; i%2 == 1 {
			config.Producer.Idempotent, config.Producer.RequiredAcks, config.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
		}
		producer := must(sarama.NewSyncProducer(c.brokers, &config))
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "Sarama",
			Value: sarama.StringEncoder(codec.String())})
		check(t, errors.Join(err, producer.Close()))
	}
	consumer := must(sarama.NewConsumer(c.brokers, config))
	partition := must(consumer.ConsumePartition("Sarama", 0, sarama.OffsetOldest))
	for i, codec := range codecs {
		select {
		case m := <-partition.Messages():
			if m.Offset != int64(i) || string(m.Value) != codec.String() {
				t.Errorf("got %q at offset %d, want %q at %d", m.Value, m.Offset, codec, i)
			}
		case <-c.context().Done():
			t.Fatal("no message arrived")
		}
	}
	check(t, errors.Join(partition.Close(), consumer.Close(), admin.DeleteTopic("Sarama"), admin.Close()))
}
