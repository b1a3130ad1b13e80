package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/bench/internal/workload"
)

func (k *kafka) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts, kgo.SeedBrokers(k.brokers...), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RequestRetries(200),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
}

type kafkaTopic struct {
	*kafka
	spec     *workload.Spec
	name     string
	producer *kgo.Client
	admin    *kadm.Client
	slots    []kafkaSlot
}

// kafkaSlot avoids allocations per message.
type kafkaSlot struct {
	record kgo.Record
	done   func(*kgo.Record, error)
}

func (k *kafka) CreateTopic(ctx context.Context, name string, req *workload.Request) (workload.Topic, error) {
	s := req.Spec
	linger := 2 * time.Millisecond
	if s.Window < 256 || s.Window == 256 && k.noLinger[req.System] {
		linger = 0
	}
	// franz-go defaults to acks=all and idempotence.
	opts := []kgo.Opt{kgo.ProducerLinger(linger), kgo.MaxBufferedRecords(2 * s.Window), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression())}
	producer, err := k.newClient(opts...)
	if err != nil {
		return nil, err
	}
	t := &kafkaTopic{k, s, name, producer, kadm.NewClient(producer), make([]kafkaSlot, s.Window)}
	config := map[string]*string{}
	if req.System == workload.KafkaFsync {
		config["flush.messages"] = new("1")
	}
	if _, err := t.admin.CreateTopic(ctx, int32(s.Partitions), workload.Replicas, config, name); err != nil {
		producer.Close()
		return nil, err
	}
	return t, nil
}

var matchHeader = []kgo.RecordHeader{{Key: "match", Value: []byte("true")}}

func (t *kafkaTopic) Publish(ctx context.Context, m *workload.Message) error {
	s := &t.slots[m.Slot]
	if s.done == nil {
		s.done = func(_ *kgo.Record, err error) { m.Done(err) }
	}
	s.record = kgo.Record{Topic: t.name, Key: m.Key, Value: m.Payload}
	if t.spec.Filter && workload.Matches(m.Sequence) {
		s.record.Headers = matchHeader
	}
	t.producer.Produce(ctx, &s.record, s.done)
	return nil
}

func (t *kafkaTopic) Stored(ctx context.Context) (sum int64, err error) {
	ends, err := t.admin.ListEndOffsets(ctx, t.name)
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum, errors.Join(err, ends.Error())
}

func (t *kafkaTopic) Delete(ctx context.Context) error {
	defer t.producer.Close()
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
	// The commit interval equals the ack interval of Tapedeck's client.
	opts := []kgo.Opt{kgo.ConsumerGroup(name), kgo.AutoCommitInterval(100 * time.Millisecond),
		kgo.FetchMaxPartitionBytes(int32(max(1<<20, 4<<20/t.spec.Partitions))),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { markAssigned() })}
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
	resp, err := req.RequestWith(ctx, g.producer)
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
