package main

import (
	"context"
	"errors"
	"fmt"
	"os"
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
	options := []kgo.Opt{kgo.ConsumerGroup(own.groupID(role)), kgo.ConsumeTopics(own.topicsOf(role)...)}
	if role == staticMember {
		options = append(options, kgo.InstanceID(role), kgo.SessionTimeout(staticSessionTimeout))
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
