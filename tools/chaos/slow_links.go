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
	c, err := s.cluster(ctx, s.nodes)
	if err != nil {
		return err
	}
	proxies, err := s.startBehindProxies(ctx, c)
	if err != nil {
		return err
	}
	cl := c.nodes[0].client
	if _, err := cl.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{
		Name: slowLinkTopic, Partitions: 1, MaxMessageBytes: 10 << 20,
	}); err != nil {
		return err
	}
	sleep(ctx, balanceTime)
	before, err := c.terms(ctx)
	if err != nil {
		return err
	}
	mbit := cmp.Or(s.mbit, 200)
	for _, p := range proxies {
		p.uploadRate.Store(mbit * 1_000_000 / 8)
	}
	failure := s.publishLarge(ctx, cl)
	sleep(ctx, time.Second)
	after, err := c.terms(ctx)
	var elections uint64
	for group, term := range before {
		elections += max(after[group], term) - term
	}
	var sent int64
	for _, p := range proxies {
		sent += p.uploaded.Load()
	}
	copies := float64(sent) / (slowLinkMessages * slowLinkBytes)
	s.say("%d Mbit/s: %d elections; each message crossed a link %.1f times", mbit, elections, copies)
	// A message goes to two followers, and perhaps first to the leader.
	if elections > 0 || copies < 1 || copies > 3.5 {
		failure = errors.Join(failure, errors.New("want no election and at most three transfers of each message"))
	}
	return errors.Join(failure, err, c.dead())
}

// startBehindProxies starts the nodes with the proxies' addresses in --peers.
func (s *stage) startBehindProxies(ctx context.Context, c *cluster) (proxies []*slowProxy, err error) {
	var peers []string
	for _, n := range c.nodes {
		p, err := s.startProxy(n.address, 0, 0)
		if err != nil {
			return nil, err
		}
		proxies, peers = append(proxies, p), append(peers, n.id+"="+p.Addr().String())
	}
	for _, n := range c.nodes {
		n.membership = "--peers=" + strings.Join(peers, ",")
	}
	return proxies, c.start(ctx)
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
		s.say("message %d is stored", i)
	}
	return producer.Close(ctx)
}
