package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

type franzDriver struct{}

func (franzDriver) produce(role string, records <-chan record) error {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if role == serialProducer {
		// The client gives up after the sum of these timeouts.
		options = append(options, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1),
			kgo.ProduceRequestTimeout(serialRequestTimeout-time.Second), kgo.RequestTimeoutOverhead(time.Second))
	}
	client, err := connectFranz(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx := context.Background()
	for r := range records {
		sent := &kgo.Record{Topic: own.topic(), Partition: r.partition(), Value: []byte(r.String())}
		client.Produce(ctx, sent, func(sent *kgo.Record, err error) { printOutcome(r, sent.Offset, err) })
	}
	return client.Flush(ctx)
}

func (franzDriver) consume(role string) error {
	if os.Getenv(protocolVariable) == "share" {
		return consumeShared(role)
	}
	options := []kgo.Opt{kgo.ConsumerGroup(own.groupID(role)), kgo.ConsumeTopics(own.topicsOf(role)...)}
	if role == staticMember {
		options = append(options, kgo.InstanceID(role), kgo.SessionTimeout(staticSessionTimeout))
	}
	if os.Getenv(protocolVariable) == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
		options = append(options, checkOwners(role)...)
	}
	client, err := connectFranz(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(context.Background())
		for _, failure := range fetches.Errors() {
			// After a lost session, the client joins again by itself.
			_, lostSession := errors.AsType[*kgo.ErrGroupSession](failure.Err)
			if !lostSession || errors.Is(failure.Err, kerr.FencedInstanceID) {
				return failure.Err
			}
			fmt.Fprintln(os.Stderr, role, failure.Err)
		}
		fetches.EachRecord(func(r *kgo.Record) { printRead(role, r.Topic, r.Partition, r.Offset, r.Value) })
	}
}

// franzOwners has the client that was last given each partition of a group.
var franzOwners sync.Map

// checkOwners reports a partition that was given to another member before its owner was asked to revoke it.
// A member that has lost its partitions was removed, so the coordinator did not have to wait for it.
func checkOwners(role string) []kgo.Opt {
	type callback = func(context.Context, *kgo.Client, map[string][]int32)
	forEach := func(f func(member *kgo.Client, partition string)) callback {
		return func(_ context.Context, member *kgo.Client, topics map[string][]int32) {
			for topic, partitions := range topics {
				for _, p := range partitions {
					f(member, fmt.Sprint(groupOf(role), "/", topic, "/", p))
				}
			}
		}
	}
	assigned := func(member *kgo.Client, partition string) { franzOwners.Store(partition, member) }
	revoked := func(member *kgo.Client, partition string) {
		if owner, known := franzOwners.Load(partition); known && owner != member {
			fmt.Println("fatal", role, "two owners of", partition)
		}
	}
	return []kgo.Opt{kgo.OnPartitionsAssigned(forEach(assigned)), kgo.OnPartitionsRevoked(forEach(revoked)),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {})}
}
