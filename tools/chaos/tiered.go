package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// tieredLocalRetention is short enough that seeks and delayed consumers reach evicted messages.
	tieredLocalRetention = 2 * time.Second
	evictionTimeout      = 2 * time.Minute
	downloadedSeries     = `tapedeck_object_store_bytes_total{node=%q,operation="get"}`
)

// readBackFromStore is readBack for -tiered. It requires that all messages come from the object store.
func (l *load) readBackFromStore(ctx context.Context, o *outcome) (final checker.Final, err error) {
	c := l.cluster
	if _, err := awaitFullEviction(ctx, c); err != nil {
		return final, err
	}
	for _, n := range c.Nodes { // empties the cache and resets the metrics
		if err := n.RestartGracefully(ctx); err != nil {
			return final, err
		}
	}
	if final, err = l.readBack(ctx, o); err != nil {
		return final, err
	}
	// The size is taken after the read, because retention can still reduce it.
	if o.tiered, err = awaitFullEviction(ctx, c); err != nil {
		return final, err
	}
	for _, n := range c.Nodes {
		bytes, err := counter(ctx, n, fmt.Sprintf(downloadedSeries, n.ID))
		if err != nil && !errors.Is(err, errNoSeries) { // it appears with the first download
			return final, fmt.Errorf("metrics of %s: %w", n.ID, err)
		}
		o.downloaded += int64(bytes)
	}
	if o.downloaded < o.tiered {
		o.problem("the final read downloaded only %d of %d bytes from the object store", o.downloaded, o.tiered)
	}
	return final, nil
}

// awaitFullEviction waits until every partition has messages in the store and none on disk, and returns their size.
func awaitFullEviction(ctx context.Context, c *harness.Cluster) (bytes int64, err error) {
	err = c.Await(ctx, evictionTimeout, func(ctx context.Context) error {
		topic, err := c.Nodes[0].Client.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topicName})
		bytes = 0
		for _, p := range topic.GetPartitions() {
			t := p.GetTiering()
			if t.GetTieredBytes() == 0 || t.GetLocalStart() != p.GetHighWatermark() {
				err = fmt.Errorf("a partition is not fully uploaded and evicted: %v", p)
			}
			bytes += int64(t.GetTieredBytes())
		}
		return err
	})
	return bytes, err
}

// counter returns the value of a series in the node's metrics.
func counter(ctx context.Context, n *harness.Node, series string) (float64, error) {
	text, err := n.Client.Metrics(ctx, n.Address)
	if err != nil {
		return 0, err
	}
	_, rest, isPresent := strings.Cut(text, "\n"+series+" ")
	if !isPresent {
		return 0, fmt.Errorf("%w: %s", errNoSeries, series)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(value, 64)
}

var errNoSeries = errors.New("the node has no such metric")
