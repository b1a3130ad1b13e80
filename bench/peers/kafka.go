package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

func (k *kafka) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	opts = slices.Concat(opts, k.security)
	return kgo.NewClient(append(opts, kgo.SeedBrokers(k.brokers...), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RequestRetries(200),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
}

type kafkaTopic struct {
	*kafka
	spec      *workload.Spec
	name      string
	producers []*kgo.Client
	admin     *kadm.Client
	slots     []*kafkaSlot // filled on first use
}

// kafkaSlot avoids allocations per message.
type kafkaSlot struct {
	record kgo.Record
	done   func(*kgo.Record, error)
}

var codecs = map[string]kgo.CompressionCodec{
	"": kgo.NoCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// producerOptions adds to franz-go's defaults, which include acks=all and idempotence.
func (k *kafka) producerOptions(req *workload.Request) []kgo.Opt {
	s := req.Spec
	opts := []kgo.Opt{kgo.MaxBufferedRecords(2 * s.Window), kgo.UnknownTopicRetries(-1)}
	if s.Kind == workload.Fleet {
		return append(opts, kgo.ProducerLinger(s.Linger))
	}
	linger := 2 * time.Millisecond
	if s.Window < 256 || (s.Window == 256 && k.noLinger[req.System]) {
		linger = 0
	}
	return append(opts, kgo.ProducerLinger(linger), kgo.ProducerBatchCompression(codecs[s.Codec]))
}

func (k *kafka) CreateTopic(ctx context.Context, name string, req *workload.Request) (workload.Topic, error) {
	s := req.Spec
	t := &kafkaTopic{kafka: k, spec: s, name: name, slots: make([]*kafkaSlot, s.Window)}
	for range s.ProducersPerTopic() {
		producer, err := k.newClient(k.producerOptions(req)...)
		if err != nil {
			t.closeProducers()
			return nil, err
		}
		t.producers = append(t.producers, producer)
	}
	t.admin = kadm.NewClient(t.producers[0])
	t.admin.SetTimeoutMillis(60_000) // a fleet deletes hundreds of topics at once
	config := map[string]*string{}
	if req.System == workload.KafkaFsync {
		config["flush.messages"] = new("1")
	}
	if _, err := t.admin.CreateTopic(ctx, int32(s.Partitions), workload.Replicas, config, name); err != nil {
		t.closeProducers()
		return nil, err
	}
	return t, nil
}

func (t *kafkaTopic) closeProducers() {
	for _, producer := range t.producers {
		producer.Close()
	}
}

var matchHeader = []kgo.RecordHeader{{Key: "match", Value: []byte("true")}}

func (t *kafkaTopic) Publish(ctx context.Context, m *workload.Message) error {
	s := t.slots[m.Slot]
	if s == nil {
		s = &kafkaSlot{done: func(_ *kgo.Record, err error) { m.Done(err) }}
		t.slots[m.Slot] = s
	}
	s.record = kgo.Record{Topic: t.name, Key: m.Key, Value: m.Payload}
	if t.spec.Filter && workload.Matches(m.Sequence) {
		s.record.Headers = matchHeader
	}
	t.producers[t.spec.ProducerOf(m)].Produce(ctx, &s.record, s.done)
	return nil
}

// Operate implements workload.Operator for KafkaJS.
func (t *kafkaTopic) Operate(ctx context.Context, req *workload.Request, timer workload.Timer) error {
	return workload.RunScript(ctx, req, timer, "kafka", t.name, t.brokers)
}

func (t *kafkaTopic) Stored(ctx context.Context) (sum int64, err error) {
	ends, err := t.admin.ListEndOffsets(ctx, t.name)
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum, errors.Join(err, ends.Error())
}

func (t *kafkaTopic) Delete(ctx context.Context) error {
	defer t.closeProducers()
	if _, err := t.admin.DeleteTopic(ctx, t.name); err != nil {
		return err
	}
	return t.awaitDeletion(ctx, t.name)
}

// kafkaGroup is a consumer group or, for shared workloads, a share group.
type kafkaGroup struct {
	*kafkaTopic
	group   string
	members []*kgo.Client
}

// shareHeartbeat is group.share.heartbeat.interval.ms. Members learn their assignment from a heartbeat.
const shareHeartbeat = time.Second

// Subscribe waits until the paused members have joined, so that rebalancing is not measured.
func (t *kafkaTopic) Subscribe(ctx context.Context, name string) (_ workload.Subscription, err error) {
	g := &kafkaGroup{kafkaTopic: t, group: name}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.Close(ctx))
		}
	}()
	assigned, markAssigned := context.WithCancel(ctx)
	defer markAssigned()
	opts := []kgo.Opt{kgo.ConsumerGroup(name),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { markAssigned() })}
	if t.spec.Kind == workload.Fleet {
		// This is the default of the Java client and librdkafka. franz-go waits ten times as long.
		opts = append(opts, kgo.FetchMaxWait(500*time.Millisecond))
	} else {
		// The commit interval equals the ack interval of Tapedeck's client.
		opts = append(opts, kgo.AutoCommitInterval(100*time.Millisecond),
			kgo.FetchMaxPartitionBytes(int32(max(1<<20, 4<<20/t.spec.Partitions))))
	}
	if t.spec.Shared {
		// Acks wait behind a pending fetch, so a long wait would delay the last ones.
		opts = []kgo.Opt{kgo.ShareGroup(name), kgo.ShareMaxRecords(int32(t.spec.Buffer)),
			kgo.FetchMaxWait(50 * time.Millisecond)}
		if err := g.startAtEarliest(ctx); err != nil {
			return nil, err
		}
	}
	for range t.spec.Workers {
		member, err := t.newClient(append(opts, kgo.ConsumeTopics(t.name))...)
		if err != nil {
			return nil, err
		}
		member.PauseFetchTopics(t.name)
		g.members = append(g.members, member)
	}
	if t.spec.Shared {
		err := workload.Retry(ctx, func() error { return g.checkAssigned(ctx) })
		return g, errors.Join(err, workload.Sleep(ctx, shareHeartbeat))
	}
	<-assigned.Done()
	return g, ctx.Err()
}

func (g *kafkaGroup) startAtEarliest(ctx context.Context) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
		},
	}}
	resp, err := req.RequestWith(ctx, g.producers[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (g *kafkaGroup) checkAssigned(ctx context.Context) error {
	groups, err := g.admin.DescribeShareGroups(ctx, g.group)
	group := groups[g.group]
	if len(group.Members) < len(g.members) || len(group.AssignedPartitions()[g.name]) < g.spec.Partitions {
		return errors.Join(err, group.Err, fmt.Errorf("share group %s has no complete assignment", g.group))
	}
	return err
}

func (g *kafkaGroup) Consume(ctx, stop context.Context, worker int, handle func([]byte)) error {
	member := g.members[worker]
	member.ResumeFetchTopics(g.name)
	for stop.Err() == nil {
		fetches := member.PollFetches(stop)
		if err := fetches.Err(); err != nil && stop.Err() == nil && !kerr.IsRetriable(err) {
			return err
		}
		for r := range fetches.RecordsAll() {
			if !g.spec.Filter || len(r.Headers) > 0 { // Kafka has no filters in the broker
				handle(r.Value)
			}
		}
		if g.spec.Shared {
			member.MarkAcks(kgo.AckAccept)
		}
	}
	member.PauseFetchTopics(g.name)
	if g.spec.Shared {
		return member.FlushAcks(ctx)
	}
	return member.CommitUncommittedOffsets(ctx)
}

func (g *kafkaGroup) Unacked(ctx context.Context) (unacked int64, err error) {
	if g.spec.Shared {
		groups, err := g.admin.DescribeShareGroupOffsets(ctx, g.group)
		offsets := groups[g.group].Offsets
		for p := range int32(g.spec.Partitions) {
			o, ok := offsets.Lookup(g.name, p)
			if !ok || o.Lag < 0 {
				return 0, errors.Join(err, fmt.Errorf("the lag of partition %d is unknown", p))
			}
			unacked += o.Lag
		}
		return unacked, errors.Join(err, offsets.Error())
	}
	if unacked, err = g.Stored(ctx); err != nil {
		return 0, err
	}
	committed, err := g.admin.FetchOffsets(ctx, g.group)
	committed.Each(func(o kadm.OffsetResponse) { unacked -= o.At })
	return unacked, errors.Join(err, committed.Error())
}

func (g *kafkaGroup) Close(context.Context) error {
	return workload.Parallel(len(g.members), func(i int) error {
		g.members[i].Close()
		return nil
	})
}
