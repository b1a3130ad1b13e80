package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tapedeck/tapedeck/client"
)

func brokers() []string { return strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",") }

// control calls the HTTP API of tapedeck-sim exec.
func control(path string, parameters url.Values) error {
	response, err := http.PostForm(os.Getenv("TAPEDECK_SIM_CONTROL")+path, parameters)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", path, body)
	}
	return nil
}

// prepareTopic writes one record to each partition, and commits the offset after it for both groups.
func prepareTopic(ctx context.Context) error {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer kafka.Close()
	var offsets kadm.Offsets
	for partition := range int32(partitions) {
		first := &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Append(nil, "skipped ", partition)}
		if err := kafka.ProduceSync(ctx, first).FirstErr(); err != nil {
			return err
		}
		offsets.AddOffset(topic, partition, firstOffset, -1)
	}
	for _, group := range []string{dynamicGroup, staticGroup} {
		if err := kadm.NewClient(kafka).CommitAllOffsets(ctx, group, offsets); err != nil {
			return err
		}
	}
	return nil
}

func nativeClient() (*client.Client, error) {
	return client.New(client.Config{Addresses: strings.Split(os.Getenv("TAPEDECK_SERVER"), ",")})
}

// printGroups shows the coordinators' view of groups that make no progress.
func printGroups() {
	native, err := nativeClient()
	if err != nil {
		fmt.Println(err)
		return
	}
	defer native.Close()
	for _, name := range []string{dynamicGroup, staticGroup} {
		fmt.Println(native.GetGroup(context.Background(), name))
	}
}

// readLog reads the topic through the native API, which shares no conversion with the Kafka consumers.
func readLog(ctx context.Context) (log topicLog, err error) {
	native, err := nativeClient()
	if err != nil {
		return log, err
	}
	defer native.Close()
	for partition := range uint32(partitions) {
		for atEnd := false; !atEnd; {
			request := client.FetchRequest{Topic: topic, Partition: partition, Offset: uint64(len(log[partition]))}
			page, err := native.Fetch(ctx, request)
			if err != nil {
				return log, err
			}
			for _, m := range page.Messages {
				log[partition] = append(log[partition], string(m.Payload))
			}
			atEnd = page.Next >= page.HighWatermark
		}
	}
	return log, nil
}
