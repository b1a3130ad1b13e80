package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// The code in features*.go adds small checked loads to a chaos run: a compacted topic, scheduled messages, push
// delivery, the Pub/Sub API and a Kafka consumer group. With them, the run also has shared and filtered
// subscriptions and dead letters.
//
// Each load sends the numbers from 0 up, and each number must arrive. The caller calls Configure before
// the nodes start, then Start, and Finish once all faults are healed.

const (
	batchSize  = 10
	batchPause = 400 * time.Millisecond
	// featuresPatience is longer than any fault and the recovery from it.
	featuresPatience = 5 * time.Minute
)

// featureLoads are the loads of one cluster.
type featureLoads struct {
	stage        *harness.Stage
	cluster      *harness.Cluster
	client       *client.Client
	kafkaBrokers []string

	flows       []*flow
	stopSending context.CancelFunc
	senders     sync.WaitGroup
}

// flow is the model of one load.
type flow struct {
	name string
	// send returns once the cluster has acknowledged the numbers.
	send func(ctx context.Context, numbers []int) error
	// finished replaces the check that every number has arrived.
	finished func(ctx context.Context) error

	mu       sync.Mutex
	sent     int
	received map[int]bool
	problem  error // the first one
}

func (f *flow) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.problem == nil {
		f.problem = err
	}
}

// receive records a payload, and returns its number.
func (f *flow) receive(payload []byte) int {
	n, err := strconv.Atoi(string(payload))
	f.mu.Lock()
	known := err == nil && 0 <= n && n < f.sent
	f.received[n] = f.received[n] || known
	f.mu.Unlock()
	if !known {
		f.fail(fmt.Errorf("received %.40q, which was not sent", payload))
	}
	return n
}

// run sends batches until stop ends. A batch that has begun is completed.
func (f *flow) run(ctx, stop context.Context) {
	for harness.Sleep(stop, batchPause) {
		var numbers []int
		f.mu.Lock()
		for ; len(numbers) < batchSize; f.sent++ {
			numbers = append(numbers, f.sent)
		}
		f.mu.Unlock()
		limited, cancel := context.WithTimeout(ctx, featuresPatience)
		err := f.send(limited, numbers)
		if cancel(); err != nil {
			f.fail(fmt.Errorf("send %d: %w", numbers[0], err))
			return
		}
	}
}

func (f *flow) allReceived(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n := range max(f.sent, 1) {
		if !f.received[n] {
			return fmt.Errorf("message %d of %d has not arrived", n, f.sent)
		}
	}
	return nil
}

// retry repeats a request that may be repeated until it succeeds.
func retry(ctx context.Context, request func() error) error {
	for {
		if err := request(); err == nil || !harness.Sleep(ctx, batchPause) {
			return err
		}
	}
}

// configureFeatures turns the features on in a cluster that has not started.
func configureFeatures(s *harness.Stage, c *harness.Cluster) (*featureLoads, error) {
	if _, err := exec.LookPath("kcat"); err != nil {
		return nil, fmt.Errorf("the Kafka load needs kcat: %w", err)
	}
	brokers, err := ports.Reserve(len(c.Nodes))
	if err != nil {
		return nil, err
	}
	c.Flags = append(c.Flags, "--pubsub", "--push-allow", "loopback")
	for i, n := range c.Nodes {
		n.Flags = append(n.Flags, "--kafka-listen", brokers[i])
	}
	return &featureLoads{stage: s, cluster: c, kafkaBrokers: brokers}, nil
}

// Start creates the topics and begins the loads.
func (l *featureLoads) Start(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	l.stage.Defer(cancel)
	cfg := l.cluster.Security.LoadConfig(l.cluster.Addresses()...)
	cfg.CallTimeout = featuresPatience
	if l.client, err = client.New(cfg); err != nil {
		return err
	}
	l.stage.Defer(l.client.Close)
	stop, stopSending := context.WithCancel(ctx)
	l.stopSending = stopSending
	for _, load := range []struct {
		name  string
		start func(context.Context, *flow) error
	}{
		{"compacted", l.startCompacted}, {"scheduled", l.startScheduled}, {"push", l.startPush},
		{"pubsub", l.startPubSub}, {"kafka", l.startKafka},
	} {
		f := &flow{name: load.name, received: map[int]bool{}}
		f.finished = f.allReceived
		if err := load.start(ctx, f); err != nil {
			return fmt.Errorf("start the %s load: %w", f.name, err)
		}
		l.flows = append(l.flows, f)
		l.senders.Go(func() { f.run(ctx, stop) })
	}
	return nil
}

// Finish ends the loads and checks them.
func (l *featureLoads) Finish(ctx context.Context) (err error) {
	l.stopSending()
	l.senders.Wait()
	for _, f := range l.flows {
		f.fail(l.cluster.Await(ctx, featuresPatience, f.finished))
		f.mu.Lock()
		if f.problem != nil {
			err = errors.Join(err, fmt.Errorf("the %s load: %w", f.name, f.problem))
		} else {
			l.stage.Say("the %s load passed with %d messages", f.name, f.sent)
		}
		f.mu.Unlock()
	}
	return err
}
