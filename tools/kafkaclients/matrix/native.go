package main

import (
	"context"
	"errors"

	"github.com/tapedeck/tapedeck/client"
)

// nativeDriver uses the Go client of this source tree. A subscription stands for a group.
type nativeDriver struct{}

func (nativeDriver) produce(_ string, records <-chan record) error {
	native, err := connectNative()
	if err != nil {
		return err
	}
	defer native.Close()
	ctx := context.Background()
	producer, err := native.NewProducer(ctx, own.topic())
	if err != nil {
		return err
	}
	for r := range records {
		message := &client.Message{Payload: []byte(r.String())}
		done := func(result client.Result, err error) { printOutcome(r, int64(result.Offset), err) }
		if err := producer.PublishTo(ctx, uint32(r.partition()), message, done); err != nil {
			return err
		}
	}
	return producer.Close(ctx)
}

func (nativeDriver) consume(role string) error {
	native, err := connectNative()
	if err != nil {
		return err
	}
	defer native.Close()
	ctx := context.Background()
	return readTopics(role, func(topic string) error {
		subscriber, err := native.Subscribe(ctx, own.subscription(topic, role))
		if err != nil {
			return err
		}
		for m, err := range subscriber.Messages(ctx) {
			if err != nil {
				return err
			}
			printRead(role, topic, int32(m.Partition), int64(m.Offset), m.Payload)
			m.Ack()
		}
		return nil
	})
}

// readTopics reads each topic of a role, until the first reader ends.
func readTopics(role string, read func(topic string) error) error {
	topics := own.topicsOf(role)
	ended := make(chan error, len(topics))
	for _, topic := range topics {
		go func() { ended <- read(topic) }()
	}
	return errors.Join(errors.New("the subscriber has ended"), <-ended)
}
