package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// saramaDriver is also compiled with Sarama 1.38; see ../testdata/matrix/run.sh.
type saramaDriver struct{}

func saramaConfig() (cfg *sarama.Config, err error) {
	cfg = sarama.NewConfig()
	if token() != "" {
		cfg.Net.SASL.Enable = true
		cfg.Net.SASL.User = saslUser
		cfg.Net.SASL.Password = token()
		cfg.Net.TLS.Enable = true
		cfg.Net.TLS.Config, err = tlsConfig()
	}
	return cfg, err
}

func (saramaDriver) produce(role string, records <-chan record) error {
	cfg, err := saramaConfig()
	if err != nil {
		return err
	}
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Producer.Return.Successes = true
	switch role {
	case idempotentProducer:
		cfg.Producer.Idempotent = true
		cfg.Producer.RequiredAcks = sarama.WaitForAll
		cfg.Net.MaxOpenRequests = 1
	case serialProducer:
		cfg.Net.MaxOpenRequests = 1
		cfg.Net.ReadTimeout = serialRequestTimeout
	}
	producer, err := sarama.NewAsyncProducer(brokers(), cfg)
	if err != nil {
		return err
	}
	var outcomes, readers sync.WaitGroup
	readers.Go(func() {
		for m := range producer.Successes() {
			printOutcome(m.Value, m.Offset, nil)
			outcomes.Done()
		}
	})
	readers.Go(func() {
		for failure := range producer.Errors() {
			printOutcome(failure.Msg.Value, -1, failure.Err)
			outcomes.Done()
		}
	})
	for r := range records {
		outcomes.Add(1)
		producer.Input() <- &sarama.ProducerMessage{Topic: own.topic(), Partition: r.partition(),
			Value: sarama.StringEncoder(r.String())}
	}
	outcomes.Wait()
	producer.AsyncClose()
	readers.Wait()
	return nil
}

func (saramaDriver) consume(role string) error {
	cfg, err := saramaConfig()
	if err != nil {
		return err
	}
	if role == staticMember {
		if !cfg.Version.IsAtLeast(sarama.V2_3_0_0) {
			cfg.Version = sarama.V2_3_0_0 // the first with static members
		}
		cfg.Consumer.Group.InstanceId = role
		cfg.Consumer.Group.Session.Timeout = staticSessionTimeout
	}
	consumer, err := sarama.NewConsumerGroup(brokers(), own.groupID(role), cfg)
	for errors.Is(err, sarama.ErrOutOfBrokers) { // the process has started during a fault
		consumer, err = sarama.NewConsumerGroup(brokers(), own.groupID(role), cfg)
	}
	if err != nil {
		return err
	}
	for {
		// Sarama leaves all retries beyond the first seconds to this loop.
		err := consumer.Consume(context.Background(), own.topicsOf(role), saramaHandler{role})
		if errors.Is(err, sarama.ErrFencedInstancedId) || errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return err
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, role, err)
			time.Sleep(retryPause)
		}
	}
}

type saramaHandler struct{ role string }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		printRead(h.role, m.Topic, m.Partition, m.Offset, m.Value)
		session.MarkMessage(m, "")
	}
	return nil
}
