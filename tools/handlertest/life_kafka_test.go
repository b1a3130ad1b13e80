//go:build integration

package handlertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/internal/testkit/realkafka"
	"github.com/tapedeck/tapedeck/tools/handlertest/life"
)

const murmur2 = tapedeckv1.KeyHash_KEY_HASH_MURMUR2

// kafkaBroker is Apache Kafka. Its share groups have no order and no pause.
type kafkaBroker struct {
	nodes []*realkafka.Node
}

func startKafka(t *testing.T, stage *harness.Stage) broker {
	return &kafkaBroker{must(realkafka.StartCluster(t.Context(), stage, 3, "min.insync.replicas=2",
		"share.coordinator.state.topic.min.isr=2"))(t)}
}

func (b *kafkaBroker) newTable() *life.Table {
	return &life.Table{System: "kafka", Cells: map[string]life.Cell{}}
}

func (b *kafkaBroker) canRun(p cellPlan) bool {
	return p.client.protocol == shareGroups && p.event.name != "pause"
}

func (b *kafkaBroker) keepsOrder() bool { return false }

// askEach sends a request to one node after another, until one gives a good response. That finds the leader or the
// coordinator.
func askEach[R kmsg.Response](b *kafkaBroker, request kmsg.Request, isGood func(R) bool) (err error) {
	for _, n := range b.nodes {
		socket, dialErr := net.Dial("tcp", n.Address)
		if dialErr != nil {
			err = errors.Join(err, dialErr)
			continue
		}
		response, callErr := (&kafkatest.Conn{Conn: socket}).Call(request)
		_ = socket.Close()
		if callErr == nil && isGood(response.(R)) {
			return nil
		}
		err = errors.Join(err, callErr, fmt.Errorf("%s responds %+v", n.Address, response))
	}
	return err
}

// insist repeats askEach.
func insist[R kmsg.Response](b *kafkaBroker, request kmsg.Request, isGood func(R) bool) (err error) {
	holdsWithin(stepLimit, 100*time.Millisecond, func() bool {
		err = askEach(b, request, isGood)
		return err == nil
	})
	return err
}

func (b *kafkaBroker) prepare(c *cell) (servers []string) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: c.topic.name, NumPartitions: lifePartitions, ReplicationFactor: 3}
	create := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	check(c.t, insist(b, create, func(r *kmsg.CreateTopicsResponse) bool { return r.Topics[0].ErrorCode == 0 }))
	// The group gets its start only when a member fetches, which can be after the first message.
	configure := kafkatest.ConfigureGroup(c.topic.name, "share.auto.offset.reset", "earliest")
	check(c.t, insist(b, configure, func(r *kmsg.IncrementalAlterConfigsResponse) bool {
		return r.Resources[0].ErrorCode == 0
	}))
	c.publish = b.newProducer(c)
	for _, n := range b.nodes {
		servers = append(servers, n.Address)
	}
	return servers
}

// newProducer is idempotent, because a duplicate would count as a repeat.
func (b *kafkaBroker) newProducer(c *cell) func(key, payload string) error {
	var header kmsg.RecordBatch
	check(c.t, insist(b, &kmsg.InitProducerIDRequest{Version: 1}, func(r *kmsg.InitProducerIDResponse) bool {
		header.ProducerID = r.ProducerID
		header.ProducerEpoch = r.ProducerEpoch
		return r.ErrorCode == 0
	}))
	var sequences [lifePartitions]int32
	return func(key, payload string) error {
		partition := client.PartitionFor([]byte(key), lifePartitions, murmur2)
		header.FirstSequence = sequences[partition]
		header.FirstTimestamp = time.Now().UnixMilli()
		header.MaxTimestamp = header.FirstTimestamp
		sequences[partition]++
		batch := kafkatest.Batch(header, nil, kmsg.Record{Key: []byte(key), Value: []byte(payload)})
		return insist(b, kafkatest.Produce(c.topic.name, int32(partition), batch), func(r *kmsg.ProduceResponse) bool {
			return r.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
}

// isDrained reads the lag, because the start offset that Kafka stores can stay behind the last ack.
func (b *kafkaBroker) isDrained(c *cell) bool {
	request := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.topic.name}}}
	err := askEach(b, request, func(r *kmsg.DescribeShareGroupOffsetsResponse) bool {
		hasNoLag := map[uint32]bool{}
		for _, topic := range r.Groups[0].Topics {
			for _, p := range topic.Partitions {
				hasNoLag[uint32(p.Partition)] = p.ErrorCode == 0 && p.Lag == 0
			}
		}
		return !slices.ContainsFunc(c.messages, func(m life.Message) bool {
			return !hasNoLag[client.PartitionFor([]byte(m.Key), lifePartitions, murmur2)]
		})
	})
	return err == nil
}

// markDead counts a record as a dead letter if the group has passed it without a success. By default, Kafka drops it.
func (b *kafkaBroker) markDead(_ *cell, h *life.History, isDrained bool) {
	for i, m := range h.Messages {
		isSuccess := func(c life.Call) bool { return c.Succeeded && c.Payload == m.Payload }
		hasSucceeded := func(w life.Worker) bool { return slices.ContainsFunc(w.Calls, isSuccess) }
		h.Messages[i].IsDead = (isDrained || m.IsBad) && !slices.ContainsFunc(h.Workers, hasSucceeded)
	}
}

func (b *kafkaBroker) restartNodes(ctx context.Context) error {
	isInSync := func(r *kmsg.MetadataResponse) bool {
		lacksReplica := func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(b.nodes) }
		return !slices.ContainsFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return slices.ContainsFunc(t.Partitions, lacksReplica)
		})
	}
	return restartInTurn(ctx, b.nodes, func() error { return insist(b, &kmsg.MetadataRequest{Version: 9}, isInSync) })
}
