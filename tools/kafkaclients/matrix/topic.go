package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/client"
)

// seedRole starts the payload at offset 0 of each partition. The partition's number follows it.
const seedRole = "seed"

// seedTopic writes one record to each partition.
func seedTopic(ctx context.Context, topic string, count int) error {
	kafka, err := connectFranz(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer kafka.Close()
	var records []*kgo.Record
	for partition := range count {
		payload := record{seedRole, partition}.String()
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(partition), Value: []byte(payload)})
	}
	return kafka.ProduceSync(ctx, records...).FirstErr()
}

// commitStart makes the groups of some roles start after the seed records, and at the start of the archive.
func (t *trial) commitStart(ctx context.Context, roles []string) error {
	kafka, err := connectFranz()
	if err != nil {
		return err
	}
	defer kafka.Close()
	for _, role := range roles {
		if err := kadm.NewClient(kafka).CommitAllOffsets(ctx, t.names.groupID(role), t.startOffsets(role)); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) startOffsets(role string) (offsets kadm.Offsets) {
	for partition := range int32(partitions) {
		offsets.AddOffset(t.names.topic(), partition, firstOffset, -1)
	}
	if role == archiveReader {
		for partition := range int32(archivePartitions) {
			offsets.AddOffset(archiveTopic, partition, 0, -1)
		}
	}
	return offsets
}

// describeGroups returns Tapedeck's view of groups that make no progress.
func describeGroups(ctx context.Context, n names) string {
	native, err := connectNative()
	if err != nil {
		return err.Error()
	}
	defer native.Close()
	text := ""
	for _, role := range []string{dynamicMember, staticMember} {
		text += fmt.Sprintln(native.GetGroup(ctx, n.groupID(role)))
	}
	return text
}

// readLog reads a topic through the native API, which shares no conversion with the Kafka consumers.
func readLog(ctx context.Context, topic string) (log topicLog, err error) {
	if !isTapedeck() {
		return readKafkaLog(ctx, topic)
	}
	native, err := connectNative()
	if err != nil {
		return log, err
	}
	defer native.Close()
	for partition := range uint32(partitions) {
		request := client.FetchRequest{Topic: topic, Partition: partition}
		for atEnd := false; !atEnd; {
			page, err := native.Fetch(ctx, request)
			if err != nil {
				return log, err
			}
			for _, m := range page.Messages {
				log.add(position{int32(partition), int64(m.Offset)}, string(m.Payload))
			}
			request.Offset = page.Next
			atEnd = page.Next >= page.HighWatermark
		}
	}
	return log, nil
}

func readKafkaLog(ctx context.Context, topic string) (log topicLog, err error) {
	kafka, err := connectFranz(kgo.ConsumeTopics(topic))
	if err != nil {
		return log, err
	}
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	ends, err := kadm.NewClient(kafka).ListEndOffsets(ctx, topic)
	if err != nil {
		return log, err
	}
	for partition := range int32(partitions) {
		end := ends[topic][partition]
		if end.Err != nil {
			return log, end.Err
		}
		for int64(len(log[partition])) < end.Offset {
			fetches := kafka.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return log, err
			}
			fetches.EachRecord(func(r *kgo.Record) { log.add(position{r.Partition, r.Offset}, string(r.Value)) })
		}
	}
	return log, nil
}
