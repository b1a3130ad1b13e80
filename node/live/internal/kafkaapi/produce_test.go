package kafkaapi_test

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/core/batch"
	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
)

func TestEveryCodecRoundTrips(t *testing.T) {
	c := start(t, 1)
	header := kmsg.RecordBatch{ProducerID: -1, FirstTimestamp: 1_700_000_000_000}
	records := []kmsg.Record{{Key: []byte("k")}, {Value: []byte(strings.Repeat("v", 5000)), TimestampDelta64: -5,
		Headers: []kmsg.Header{{Key: "b", Value: []byte{0xff}}, {Key: "a"}}}}
	for _, codec := range kafkatest.Codecs() {
		want := must(kafkatest.Records(kafkatest.Batch(header, nil, records...)))
		compressed := header
		compressed.Attributes = codec.Type
		c.produce(kafkatest.Produce("t", 0, kafkatest.Batch(compressed, codec.Compress, records...)), 0, header.FirstOffset)
		got := must(kafkatest.Records(c.fetch(kafkatest.Fetch("t", header.FirstOffset))[0].RecordBatches))
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", codec.Name, got, want)
		}
		header.FirstOffset += 2
	}
}

type producer struct {
	id    int64
	epoch int16
}

func (c conn) newProducer() producer {
	resp := call[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 1})
	equal(c.t, "InitProducerId", resp.ErrorCode, 0)
	return producer{resp.ProducerID, resp.ProducerEpoch}
}

func (p producer) request(sequence int32) *kmsg.ProduceRequest {
	header := kmsg.RecordBatch{ProducerID: p.id, ProducerEpoch: p.epoch, FirstSequence: sequence}
	return kafkatest.Produce("t", 0, kafkatest.Batch(header, nil, kmsg.Record{Value: fmt.Append(nil, sequence)}))
}

func TestIdempotence(t *testing.T) {
	c := start(t, 1)
	p, other := c.newProducer(), c.newProducer()
	c.produce(p.request(1), kafka.NotEnoughReplicas, -1) // the first batch may be under way at another node
	c.produce(p.request(2), kafka.NotEnoughReplicas, -1)
	c.produce(p.request(0), 0, 0)
	c.produce(p.request(1), 0, 1)
	c.dial("n1").produce(p.request(0), 0, 0)
	c.produce(p.request(3), kafka.NotEnoughReplicas, -1)
	c.produce(p.request(3), kafka.OutOfOrderSequenceNumber, -1) // the producer does not have the missing batch
	c.produce(other.request(0), 0, 2)
	c.produce(producer{p.id, 1}.request(0), 0, 3) // clients raise their epochs without asking
	c.produce(p.request(2), kafka.InvalidProducerEpoch, -1)
	c.produce(producer{other.id + 1, 0}.request(0), kafka.InvalidProducerIDMapping, -1)
	equal(t, "log", values(c.fetch(kafkatest.Fetch("t", 0))[0]), "0=0 1=1 2=0 3=0")
}

func TestForgottenProducerContinues(t *testing.T) {
	c := start(t, 1)
	p := c.newProducer()
	c.produce(p.request(7), kafka.NotEnoughReplicas, -1)
	c.produce(p.request(8), kafka.NotEnoughReplicas, -1)

	// Batches for many other partitions do not make the connection forget the attempts.
	others := kafkatest.Produce("t", -1, kafkatest.Plain("a"))
	for i := range int32(1100) {
		others.Topics[0].Partitions = append(others.Topics[0].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: -2 - i})
	}
	call[*kmsg.ProduceResponse](c.conn, others)

	c.produce(p.request(7), 0, 0)
	c.produce(p.request(8), 0, 1)
	c.produce(p.request(7), 0, 0)
	equal(t, "log", values(c.fetch(kafkatest.Fetch("t", 0))[0]), "0=7 1=8")
}

func TestInitProducerIDReplacesAnID(t *testing.T) {
	c := start(t, 1)
	old := c.newProducer()
	resp := call[*kmsg.InitProducerIDResponse](c.conn, &kmsg.InitProducerIDRequest{Version: 4, ProducerID: old.id})
	equal(t, "code", resp.ErrorCode, 0)
	equal(t, "the ID is new", resp.ProducerID != old.id, true)
	c.produce(producer{resp.ProducerID, resp.ProducerEpoch}.request(0), 0, 0)
}

type handler = func() (core.ClientResult, *model.Error)

func TestSequenceWraps(t *testing.T) {
	const last = 1<<31 - 1
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if p, ok := req.(*core.PublishBatch); ok && batch.View(p.Batch).Sequence() == last {
				p.Start = true // instead of two billion messages
			}
			return handle()
		}
	})
	p := c.newProducer()
	for range 2 {
		c.produce(p.request(last), 0, 0)
		c.produce(p.request(0), 0, 1)
		c.produce(p.request(1), 0, 2)
	}
}

func TestPipelinedBatchesKeepTheirOrder(t *testing.T) {
	var calls atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			if _, ok := req.(*core.PublishBatch); ok && calls.Add(1)%20 == 1 {
				return nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 4e8, "longer than a leader waits")
			}
			return handle()
		}
	})
	p := c.newProducer()
	var want []string
	var sent []int32
	for i := range int32(30) {
		req := p.request(i)
		if i >= 10 {
			req = kafkatest.Produce("t", 0, kafkatest.Plain(fmt.Sprint(i)))
			req.Acks = int16(i%3 - 1)
		}
		if correlation := must(c.Send(req)); req.Acks != 0 {
			sent = append(sent, correlation)
		}
		want = append(want, fmt.Sprintf("%d=%d", i, i))
	}
	for _, correlation := range sent {
		c.expectProduced(correlation, 0, int64(correlation-sent[0]))
	}
	equal(t, "log", values(c.fetch(kafkatest.Fetch("t", 0))[0]), strings.Join(want, " "))
}

func TestProduceErrors(t *testing.T) {
	c := start(t, 1)
	one := kafkatest.Plain("a")
	c.produce(kafkatest.Produce("missing", 0, one), kafka.UnknownTopicOrPartition, -1)
	c.produce(kafkatest.Produce("t", -1, one), kafka.UnknownTopicOrPartition, -1)
	c.produce(kafkatest.Produce("a b", 0, one), kafka.InvalidTopic, -1)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain(strings.Repeat("a", 2<<20))), kafka.MessageTooLarge, -1)
	req := kafkatest.Produce("t", 0, one)
	req.Acks = 2
	c.produce(req, kafka.InvalidRequiredAcks, -1)

	req.Acks = 0
	leaving := c.dial("n1")
	must(leaving.Send(req))
	equal(t, "close", leaving.Close(), nil)
	eventually(t, "the batch of a producer that left is written", func() bool {
		return values(c.fetch(kafkatest.Fetch("t", 0))[0]) == "0=a"
	})
	req.Topics[0].Topic = "missing"
	if _, err := c.Call(req); err == nil {
		t.Error("a failure with acks=0 left the connection open")
	}
}

func TestTransactionsFailAtOnce(t *testing.T) {
	c := start(t, 1)
	const refused = int16(kafka.TransactionalIDAuthorizationFailed)
	find := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: 1}
	equal(t, "FindCoordinator", call[*kmsg.FindCoordinatorResponse](c.conn, find).ErrorCode, refused)
	init := &kmsg.InitProducerIDRequest{TransactionalID: new("x")}
	equal(t, "InitProducerId", call[*kmsg.InitProducerIDResponse](c.conn, init).ErrorCode, refused)
}
