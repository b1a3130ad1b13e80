//go:build integration

package kafkaclients

import (
	"errors"
	"fmt"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/client"
)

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
	c.checkSaramaGroup()
}
