package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	slowLinkTopic    = "large"
	slowLinkMessages = 4
	slowLinkBytes    = 10<<20 - 1<<10
	// balanceTime is longer than leaders take to return to their preferred nodes, which raises terms.
	balanceTime = 12 * time.Second
)

// slowLinks publishes the largest messages while each node receives from its peers through a proxy
// with limited bandwidth. It fails on an election, or if the messages are sent again.
func (s *stage) slowLinks(ctx context.Context) error {
	c, err := s.NewCluster(s.nodes)
	if err != nil {
		return err
	}
	proxies, err := s.startBehindProxies(ctx, c)
	if err != nil {
		return err
	}
	cl := c.Nodes[0].Client
	if _, err := cl.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{
		Name: slowLinkTopic, Partitions: 1, MaxMessageBytes: 10 << 20,
	}); err != nil {
		return err
	}
	harness.Sleep(ctx, balanceTime)
	before, err := c.Terms(ctx)
	if err != nil {
		return err
	}
	mbit := cmp.Or(s.mbit, 200)
	for _, p := range proxies {
		p.UploadRate.Store(mbit * 1_000_000 / 8)
	}
	failure := s.publishLarge(ctx, cl)
	harness.Sleep(ctx, time.Second)
	elections, err := c.Elections(ctx, before)
	var sent int64
	for _, p := range proxies {
		sent += p.Uploaded.Load()
	}
	copies := float64(sent) / (slowLinkMessages * slowLinkBytes)
	s.Say("%d Mbit/s: %d elections; each message crossed a link %.1f times", mbit, elections, copies)
	// A message goes to two followers, and perhaps first to the leader.
	if elections > 0 || copies < 1 || copies > 3.5 {
		failure = errors.Join(failure, errors.New("want no election and at most three transfers of each message"))
	}
	return errors.Join(failure, err, c.Dead())
}

// startBehindProxies starts the nodes with the proxies' addresses in --peers.
func (s *stage) startBehindProxies(ctx context.Context, c *harness.Cluster) (proxies []*harness.Proxy, err error) {
	var peers []string
	for _, n := range c.Nodes {
		p, err := s.StartProxy(n.Address, 0, 0)
		if err != nil {
			return nil, err
		}
		proxies, peers = append(proxies, p), append(peers, n.ID+"="+p.Addr().String())
	}
	for _, n := range c.Nodes {
		n.Membership = "--peers=" + strings.Join(peers, ",")
	}
	return proxies, c.Start(ctx)
}

func (s *stage) publishLarge(ctx context.Context, cl *client.Client) error {
	producer, err := cl.NewProducer(ctx, slowLinkTopic)
	if err != nil {
		return err
	}
	for i := range slowLinkMessages {
		result, err := producer.Publish(ctx, &client.Message{Payload: make([]byte, slowLinkBytes)})
		if err != nil || result.Offset != uint64(i) {
			return errors.Join(fmt.Errorf("message %d got offset %d", i, result.Offset), err, producer.Close(ctx))
		}
		s.Say("message %d is stored", i)
	}
	return producer.Close(ctx)
}
