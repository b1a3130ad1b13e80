package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/plain"
)

type kafkaGoDriver struct{}

func kafkaGoDialer() (_ *kafka.Dialer, err error) {
	dialer := *kafka.DefaultDialer
	if token() != "" {
		dialer.SASLMechanism = plain.Mechanism{Username: saslUser, Password: token()}
		dialer.TLS, err = tlsConfig()
	}
	return &dialer, err
}

func (kafkaGoDriver) produce(role string, records <-chan record) error {
	dialer, err := kafkaGoDialer()
	if err != nil {
		return err
	}
	transport := &kafka.Transport{TLS: dialer.TLS, SASL: dialer.SASLMechanism}
	// A Writer always has one batch per partition in flight.
	writer := &kafka.Writer{Addr: kafka.TCP(brokers()...), Topic: own.topic(), Async: true, Transport: transport,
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
func (kafkaGoDriver) consume(role string) error {
	dialer, err := kafkaGoDialer()
	if err != nil {
		return err
	}
	cfg := kafka.ReaderConfig{Brokers: brokers(), Dialer: dialer, GroupID: own.groupID(role),
		GroupTopics: own.topicsOf(role)}
	switch role {
	case dynamicMember:
	case staticMember:
		cfg.SessionTimeout = staticSessionTimeout
	default:
		cfg.CommitInterval = time.Second // with a commit for each record, a replay would take minutes
	}
	reader := kafka.NewReader(cfg)
	ctx := context.Background()
	for {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			printRead(role, m.Topic, int32(m.Partition), m.Offset, m.Value)
			err = reader.CommitMessages(ctx, m)
		}
		if err != nil { // the reader stays usable
			fmt.Fprintln(os.Stderr, role, err)
		}
		// One partition's errors share a queue with the records of the others, so a pause would delay those.
		if err != nil && !errors.Is(err, kafka.KafkaStorageError) {
			time.Sleep(retryPause)
		}
	}
}
