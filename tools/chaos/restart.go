package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

// devRestart stops a cluster in one process by SIGTERM and by kill -9 under
// load, in turn, and starts it again on the same folder.
func (s *stage) devRestart(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	// A dev cluster takes consecutive ports: the nodes are renumbered to them.
	host, first := "127.0.0.1", 0
	if _, err := fmt.Sscanf(c.Nodes[0].Address, host+":%d", &first); err != nil {
		return err
	}
	for i, x := range c.Nodes {
		x.Address = fmt.Sprintf("%s:%d", host, first+i)
	}
	if err := c.Connect(); err != nil {
		return err
	}
	dev := func() (*harness.Process, error) {
		p, err := harness.StartProcess(filepath.Join(s.Dir, "dev.log"), s.nodes, nil, s.Bin,
			"dev", "--nodes", fmt.Sprint(s.nodes), "--data", filepath.Join(s.Dir, "dev"), "--listen", c.Nodes[0].Address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, harness.ReadyPatience)
		defer cancel()
		if err := p.AwaitReady(ctx); err != nil {
			p.Kill()
			return nil, fmt.Errorf("dev: %w", err)
		}
		return p, nil
	}
	p, err := dev()
	if err != nil {
		return err
	}
	s.Defer(func() { p.Kill() })
	n, err := s.load(ctx, c, s.steady(s.nodes, 2))
	if err != nil {
		return err
	}
	for round := 0; round < 6 && ctx.Err() == nil; round++ {
		if err := n.l.awaitProgress(ctx, time.Minute); err != nil {
			return err
		}
		harness.Sleep(ctx, 2*time.Second)
		before := cursors(ctx, c)
		if round%2 == 0 {
			n.counts["restart"]++
			if err := p.Stop(); err != nil {
				return fmt.Errorf("dev %w", err)
			}
		} else {
			n.counts["kill all"]++
			p.Kill()
		}
		began := time.Now()
		if p, err = dev(); err != nil {
			return err
		}
		s.Say("%s and started again: ready after %v; cursors before %v, after %v",
			[]string{"SIGTERM", "kill -9"}[round%2], time.Since(began).Round(time.Millisecond), before, cursors(ctx, c))
	}
	if err := n.l.awaitProgress(ctx, time.Minute); err != nil {
		return err
	}
	return errors.Join(n.end(ctx), p.Stop())
}

// cursors sums up where a subscription is, for people; the history's checkers
// judge it.
func cursors(ctx context.Context, c *harness.Cluster) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := c.Nodes[0].Client.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: subscriptions[0]})
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, p := range s.GetPartitions() {
		all = append(all, fmt.Sprint(p.GetCursor()))
	}
	return strings.Join(all, " ")
}

// reopenBound is how long a node may take to open a partition of 5 GB.
const reopenBound = 3 * time.Second

// bigReopen fills one partition on one node and measures how long the node
// takes until it can serve again, after a stop and after a crash.
func (s *stage) bigReopen(ctx context.Context) error {
	c, err := s.NewCluster(1)
	if err != nil {
		return err
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	x := c.Nodes[0]
	count, err := s.fillPartition(ctx, x)
	if err != nil {
		return err
	}
	for _, how := range []string{"SIGTERM", "kill -9", "kill -9 at once again"} {
		if how == "SIGTERM" {
			if err := x.Stop(); err != nil {
				return err
			}
		} else {
			x.Kill()
		}
		began := time.Now()
		if err := x.Start(ctx); err != nil {
			return err
		}
		ready := time.Since(began)
		for _, offset := range []uint64{count - 1, 0, count / 2} {
			if err := fetchOne(ctx, x, offset); err != nil {
				return err
			}
		}
		s.Say("%s, %s on disk: ready after %v, first, last and middle message read after %v", how,
			harness.Size(harness.FolderBytes(x.Data)), ready.Round(time.Millisecond), time.Since(began).Round(time.Millisecond))
		if ready > reopenBound {
			return fmt.Errorf("reopening took %v; the limit is %v", ready, reopenBound)
		}
	}
	fmt.Println("ok")
	return nil
}

// fillPartition publishes the bytes asked for and returns how many messages they are.
func (s *stage) fillPartition(ctx context.Context, x *harness.Node) (uint64, error) {
	if _, err := x.Client.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{Name: topicName, Replicas: 1}); err != nil {
		return 0, err
	}
	p, err := x.Client.NewProducer(ctx, topicName)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	var failed atomic.Pointer[error]
	count := uint64(0)
	for sent := int64(0); sent < s.bytes && failed.Load() == nil; count++ {
		payload := payloadOf(s.RNG, 0, count, 60_000)
		sent += int64(len(payload))
		err := p.PublishAsync(ctx, &client.Message{Payload: payload}, func(_ client.Result, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
		if err != nil {
			return 0, err
		}
	}
	if err := p.Close(ctx); err != nil {
		return 0, err
	}
	if err := failed.Load(); err != nil {
		return 0, *err
	}
	s.Say("published %d messages, %s, in %v", count, harness.Size(s.bytes), time.Since(began).Round(time.Second))
	return count, nil
}

func fetchOne(ctx context.Context, x *harness.Node, offset uint64) error {
	r, err := x.Client.Fetch(ctx, client.FetchRequest{Topic: topicName, Offset: offset, MaxMessages: 1})
	if err != nil {
		return fmt.Errorf("fetch offset %d: %w", offset, err)
	}
	if len(r.Messages) == 0 || r.Messages[0].Offset != offset {
		return fmt.Errorf("a fetch of offset %d returned %d messages", offset, len(r.Messages))
	}
	return nil
}
