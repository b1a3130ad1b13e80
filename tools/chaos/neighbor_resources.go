package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/internal/errtext"
)

// filtered publishes count messages and consumes every nth of them through a filter.
func (n *neighbors) filtered(
	ctx context.Context, topic string, count, size, nth int, options ...client.ProducerOption,
) error {
	payload := make([]byte, size)
	if err := n.create(ctx, topic, dataset{
		subscription: &subscription{Filter: `attributes.wanted == "true"`}, count: count, options: options,
		message: func(i int) *client.Message {
			return &client.Message{Payload: payload, Attributes: map[string]string{"wanted": fmt.Sprint((i+1)%nth == 0)}}
		},
	}); err != nil {
		return err
	}
	return n.consume(ctx, topic, 1, count/nth, func(_ context.Context, m *client.Message) error {
		if m.Attributes["wanted"] != "true" || len(m.Payload) != size {
			return fmt.Errorf("offset %d has %d bytes and attributes %v", m.Offset, len(m.Payload), m.Attributes)
		}
		return nil
	})
}

func (n *neighbors) alternatingFilter(ctx context.Context, topic string) error {
	return n.filtered(ctx, topic, 2000, 200, 2, client.WithBatchLimits(1<<20, 1000), client.WithLinger(time.Second))
}

func (n *neighbors) compressible(ctx context.Context, topic string) error {
	return n.filtered(ctx, topic, 3000, 1_000_000, 3000, client.WithCompression(client.Zstd))
}

// largeHealthCheck sends 200 MB to the health check. The node may close the connection before
// the client reads the refusal, so only a successful response is an error.
func (n *neighbors) largeHealthCheck(ctx context.Context, _ string) error {
	body := append(bytes.Repeat([]byte(" "), 200_000_000), "{}"...)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		"http://"+n.addresses[0]+"/grpc.health.v1.Health/Check", bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := n.http.Do(req)
	if err != nil {
		return ctx.Err()
	}
	_ = res.Body.Close()
	if res.StatusCode == http.StatusOK {
		return errors.New("the body was accepted")
	}
	return nil
}

// s2Stream publishes a batch in the s2 stream format, where the block format is required.
func (n *neighbors) s2Stream(ctx context.Context, topic string) error {
	err := n.create(ctx, topic, dataset{})
	encoded := batch.Encode([]batch.Message{{Payload: make([]byte, 1000)}}, batch.Options{
		Compression: batch.S2,
		Pack: func(dst, raw []byte) []byte {
			out := bytes.NewBuffer(dst)
			w := s2.NewWriter(out)
			err = errors.Join(err, w.EncodeBuffer(raw), w.Close())
			return out.Bytes()
		},
	})
	if err != nil {
		return err
	}
	_, err = neighborRetry(ctx, n.rpc.PublishBatch, &tapedeckv1.PublishBatchRequest{Topic: topic, Batch: encoded})
	if connect.CodeOf(err) != connect.CodeInvalidArgument {
		return errors.Join(errors.New("the batch was not refused as invalid"), err)
	}
	return nil
}

const (
	widePartitions = 1100
	wideMessages   = 3 * widePartitions
)

func (n *neighbors) manyPartitions(ctx context.Context, topic string) error {
	return n.create(ctx, topic, dataset{partitions: widePartitions, subscription: &subscription{}, count: wideMessages})
}

func (n *neighbors) readManyPartitions(ctx context.Context, topic string) error {
	return n.consume(ctx, topic, 1, wideMessages, nil)
}

// Bulk offers more data at once than a node has memory: 16 producers publish 48 MB each, and
// then 192 readers fetch 8 MB each.
func (n *neighbors) Bulk(ctx context.Context) error {
	const topics, partitions, perPartition, readers = 16, 6, 8, 192
	payload := make([]byte, 1_000_000)
	if err := parallel(ctx, topics, func(ctx context.Context, i int) error {
		return n.create(ctx, fmt.Sprint("bulk-", i), dataset{
			partitions: partitions, count: partitions * perPartition,
			message: func(int) *client.Message { return &client.Message{Payload: payload} },
		})
	}); err != nil {
		return err
	}
	n.log("bulk: published")
	return parallel(ctx, readers, func(ctx context.Context, i int) error {
		req := client.FetchRequest{
			Topic: fmt.Sprint("bulk-", i%topics), Partition: uint32(i / topics % partitions), MaxBytes: 8 << 20,
		}
		for req.Offset < perPartition {
			res, err := n.client.Fetch(ctx, req)
			if err != nil {
				return fmt.Errorf("fetch %+v: %w", req, err)
			}
			req.Offset += uint64(len(res.Messages))
		}
		return nil
	})
}

// Connections starts count long polls at the first node, each on its own connection. The node
// must serve some and throttle others.
func (n *neighbors) Connections(ctx context.Context, count int) error {
	const topic = "long-polls"
	if err := n.create(ctx, topic, dataset{}); err != nil {
		return err
	}
	var served, throttled atomic.Int64
	err := parallel(ctx, count, func(ctx context.Context, _ int) error {
		_, err := n.rpc.Fetch(ctx, &tapedeckv1.FetchRequest{Topic: topic, Wait: durationpb.New(5 * time.Second)})
		_, isFromNode := errtext.FromServer(err)
		switch code := connect.CodeOf(err); {
		case err == nil:
			served.Add(1)
		case code == connect.CodeResourceExhausted:
			throttled.Add(1)
		case !isFromNode: // the node closes connections that are slow to send a request
		case code != connect.CodeUnavailable:
			return err
		}
		return nil
	})
	n.log("%d long polls: %d served, %d throttled", count, served.Load(), throttled.Load())
	if err == nil && (served.Load() == 0 || throttled.Load() == 0) {
		return errors.New("want both served and throttled long polls")
	}
	return err
}
