package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
)

type kafkaGoDriver struct{}

func (kafkaGoDriver) produce(role string, records <-chan record) error {
	// A Writer always has one batch per partition in flight.
	writer := &kafka.Writer{Addr: kafka.TCP(brokers()...), Topic: topic, Async: true, Transport: &kafka.Transport{},
		Balancer: kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return int(m.WriterData.(record).partition()) }),
		Completion: func(messages []kafka.Message, err error) {
			for _, m := range messages {
				offset := m.Offset
				if role == defaultProducer {
					offset = -1 // there is no response
				}
				printOutcome(m.Value, offset, err)
			}
		}}
	if role == serialProducer {
		writer.RequiredAcks = kafka.RequireAll
		writer.WriteTimeout = serialRequestTimeout
	}
	for r := range records {
		message := kafka.Message{Value: []byte(r.String()), WriterData: r}
		if err := writer.WriteMessages(context.Background(), message); err != nil {
			printOutcome(r, -1, err)
		}
	}
	return writer.Close()
}

// consume has no static membership, which kafka-go lacks.
func (kafkaGoDriver) consume(role, group string) error {
	cfg := kafka.ReaderConfig{Brokers: brokers(), GroupID: group, Topic: topic}
	if role == staticMember {
		cfg.SessionTimeout = staticSessionTimeout
	}
	reader := kafka.NewReader(cfg)
	ctx := context.Background()
	for {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			printRead(group, int32(m.Partition), m.Offset, m.Value)
			err = reader.CommitMessages(ctx, m)
		}
		if err != nil { // the reader stays usable
			fmt.Fprintln(os.Stderr, role, err)
			time.Sleep(retryPause)
		}
	}
}
