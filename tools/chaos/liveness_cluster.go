package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// The code in liveness*.go has the chaos scenarios that tell a late node from a failed one: a CPU limit must cause no
// elections, and a failure must cause them soon.

const (
	livenessTopic        = "wide"
	livenessPayloadBytes = 200
	livenessPatience     = 3 * time.Minute
)

// start starts a cluster with one topic, and waits for its leaders.
func start(ctx context.Context, c *harness.Cluster, partitions int) error {
	if err := c.Start(ctx); err != nil {
		return err
	}
	create := fmt.Sprintf("topic create %s --partitions %d --timeout %v", livenessTopic, partitions, livenessPatience)
	if err := c.CLI().RunAll(ctx, create); err != nil {
		return err
	}
	return awaitBalance(ctx, c)
}

// awaitBalance waits until each group has its preferred leader. Until then, transfers raise the terms.
func awaitBalance(ctx context.Context, c *harness.Cluster) error {
	return c.Await(ctx, livenessPatience, func(ctx context.Context) error {
		harness.Sleep(ctx, time.Second)
		status, err := c.Nodes[0].Client.GetCluster(ctx)
		for _, g := range status.GetGroups() {
			if preferred := g.GetReplicas()[0].GetNode(); g.GetLeader() != preferred {
				return fmt.Errorf("node %s does not lead group %d", preferred, g.GetId())
			}
		}
		return err
	})
}

// livenessLoad publishes to all partitions in turn, at a fixed rate.
type livenessLoad struct {
	cancel context.CancelFunc
	ended  chan error

	mu        sync.Mutex
	latencies []time.Duration
	failed    int
	firstErr  error
}

func startLoad(ctx context.Context, c *harness.Cluster, partitions, rate int) (*livenessLoad, error) {
	cl, err := client.New(c.Security.LoadConfig(c.Addresses()...))
	if err != nil {
		return nil, err
	}
	producer, err := cl.NewProducer(ctx, livenessTopic)
	if err != nil {
		cl.Close()
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	l := &livenessLoad{cancel: cancel, ended: make(chan error, 1)}
	go func() {
		defer cl.Close()
		began := time.Now()
		for sent := 0; harness.Sleep(running, time.Millisecond); {
			for due := int(time.Since(began).Seconds() * float64(rate)); sent < due; sent++ {
				l.publish(ctx, producer, uint32(sent%partitions))
			}
		}
		l.ended <- producer.Close(ctx)
	}()
	return l, nil
}

func (l *livenessLoad) publish(ctx context.Context, producer *client.Producer, partition uint32) {
	began := time.Now()
	record := func(_ client.Result, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			l.latencies = append(l.latencies, time.Since(began))
			return
		}
		l.failed++
		if l.firstErr == nil {
			l.firstErr = err
		}
	}
	message := &client.Message{Payload: make([]byte, livenessPayloadBytes)}
	if err := producer.PublishTo(ctx, partition, message, record); err != nil {
		record(client.Result{}, err)
	}
}

// finish waits for the outcome of every publish, and returns an error if one has failed.
func (l *livenessLoad) finish(s *harness.Stage) error {
	l.cancel()
	err := <-l.ended
	l.mu.Lock()
	defer l.mu.Unlock()
	percentile := func(p int) time.Duration { return harness.Percentile(l.latencies, p).Round(time.Millisecond) }
	s.Say("%d publishes succeeded and %d failed; latency p50 %v, p99 %v, max %v", len(l.latencies), l.failed,
		percentile(50), percentile(99), percentile(100))
	return errors.Join(l.firstErr, err)
}

// ledBy counts the groups that a node leads.
func ledBy(status *tapedeckv1.GetClusterResponse, node string) (count int) {
	for _, g := range status.GetGroups() {
		if g.GetLeader() == node {
			count++
		}
	}
	return count
}
