package churn

import (
	"context"
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/client"
)

// pod is an application that lives from one deploy to the next. It publishes orders, and is a member of billing.
type pod struct {
	client     *client.Client
	producer   *client.Producer
	subscriber *client.Subscriber
	ended      chan error // takes the result of the subscriber's Run
}

// Deploy replaces the pods with new ones, each of which publishes to every partition.
func (l *Load) Deploy(ctx context.Context, pods int) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	old := l.pods
	l.pods = nil
	for range pods {
		p, err := l.startPod(ctx)
		if err != nil {
			return fmt.Errorf("start a pod: %w", err)
		}
		l.pods = append(l.pods, p)
	}
	for _, p := range old {
		if err := p.stop(ctx); err != nil {
			return fmt.Errorf("stop a pod: %w", err)
		}
	}
	return nil
}

func (l *Load) startPod(ctx context.Context) (_ *pod, err error) {
	p := &pod{ended: make(chan error, 1)}
	if p.client, err = client.New(l.cfg.Client); err != nil {
		return nil, err
	}
	if p.producer, err = p.client.NewProducer(ctx, orders); err != nil {
		return nil, err
	}
	if p.subscriber, err = p.client.Subscribe(ctx, orders+"/"+billing); err != nil {
		return nil, err
	}
	go func() {
		p.ended <- p.subscriber.Run(context.WithoutCancel(ctx), func(_ context.Context, m *client.Message) error {
			l.ledger.receive(billing, m.Payload)
			return nil
		})
	}()
	return p, l.publishToAll(ctx, p.producer)
}

func (p *pod) stop(ctx context.Context) error {
	defer p.client.Close()
	return errors.Join(p.producer.Close(ctx), p.subscriber.Shutdown(ctx), <-p.ended)
}

// Publish has one of the pods publish to every partition.
func (l *Load) Publish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	return l.publishToAll(ctx, l.pods[l.random.IntN(len(l.pods))].producer)
}

func (l *Load) publishToAll(ctx context.Context, p *client.Producer) (err error) {
	results := make(chan error, orderPartitions)
	for partition := range uint32(orderPartitions) {
		err := p.PublishTo(ctx, partition, l.newOrder(), func(_ client.Result, err error) { results <- err })
		if err != nil {
			return err
		}
	}
	for range orderPartitions {
		err = errors.Join(err, <-results)
	}
	return err
}

// newOrder returns an order with a key that was never used.
func (l *Load) newOrder() *client.Message {
	payload := l.ledger.newOrder()
	return &client.Message{Key: payload, Payload: payload}
}

func (l *Load) awaitBilling(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	return retry(ctx, func() error { return l.ledger.missing(billing) })
}
