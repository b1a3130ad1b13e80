package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// The workloads in this file all use the first node, and pause this long between requests.
const kafkaPause = 500 * time.Millisecond

// connections calls use for each of count connections, which log in as a tenant unless its name is empty.
func (n *neighbors) connections(
	ctx context.Context, name string, count int, use func(ctx context.Context, conn *kafkatest.Conn) error,
) error {
	return parallel(ctx, count, func(ctx context.Context, i int) error {
		// All handshakes at once would test this process's CPU, which the nodes share.
		harness.Sleep(ctx, time.Duration(i)*10*time.Millisecond)
		socket, err := n.cluster.Security.Dial(ctx, "tcp", n.broker)
		if err != nil {
			return err
		}
		conn := &kafkatest.Conn{Conn: socket}
		defer func() { _ = conn.Close() }()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		if name != "" {
			resp, err := conn.Login("PLAIN", n.tokens[name])
			if err != nil {
				return fmt.Errorf("log in: %w", err)
			}
			if resp.ErrorCode != 0 {
				return fmt.Errorf("log in: error code %d", resp.ErrorCode)
			}
		}
		return use(ctx, conn)
	})
}

func neighborCall[Response kmsg.Response](conn *kafkatest.Conn, req kmsg.Request) (Response, error) {
	resp, err := conn.Call(req)
	typed, _ := resp.(Response)
	return typed, err
}

// repeat sends a request on count connections for tenantTime, and checks each response.
func repeat[Response kmsg.Response](
	ctx context.Context, n *neighbors, name string, count int, req kmsg.Request, check func(Response) error,
) error {
	end := time.Now().Add(tenantTime)
	return n.connections(ctx, name, count, func(ctx context.Context, conn *kafkatest.Conn) error {
		for more := true; more; more = harness.Sleep(ctx, kafkaPause) && time.Now().Before(end) {
			resp, err := neighborCall[Response](conn, req)
			if err == nil {
				err = check(resp)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func wantCode(got int16, want kafka.Code) error {
	if got != int16(want) {
		return fmt.Errorf("got error code %d, want %d", got, want)
	}
	return nil
}

func (n *neighbors) fetchMissingTopic(ctx context.Context, name string) error {
	req := kafkatest.Fetch(similarName(similarTopics), make([]int64, 400)...)
	return repeat(ctx, n, name, 1, req, func(resp *kmsg.FetchResponse) error {
		return wantCode(resp.Topics[0].Partitions[0].ErrorCode, kafka.UnknownTopicOrPartition)
	})
}

// stallLogins announces a large ApiVersions request on each connection, and sends no more. The node may close them.
func (n *neighbors) stallLogins(ctx context.Context, _ string) error {
	header := []byte{0, 0, 0xff, 0xff, 0, 18, 0, 0, 0, 0, 0, 1}
	end := time.Now().Add(tenantTime)
	return n.connections(ctx, "", 520, func(ctx context.Context, conn *kafkatest.Conn) error {
		_, _ = conn.Write(header)
		harness.Sleep(ctx, time.Until(end))
		return nil
	})
}

func (n *neighbors) createThrottled(ctx context.Context, name string) error {
	err := n.cluster.CLI().RunAll(ctx, "quota set "+name+" --publish-rate 1MiB")
	return errors.Join(err, n.create(ctx, name, dataset{}))
}

func (n *neighbors) produceOverQuota(ctx context.Context, name string) error {
	req := kafkatest.Produce(name, 0, kafkatest.Plain(strings.Repeat("x", 900_000)))
	req.TimeoutMillis = 5000
	var stored, delayed atomic.Bool
	err := repeat(ctx, n, name, 16, req, func(resp *kmsg.ProduceResponse) error {
		if resp.Topics[0].Partitions[0].ErrorCode == 0 {
			stored.Store(true)
		}
		if resp.ThrottleMillis > 0 {
			delayed.Store(true)
		}
		return nil
	})
	if err == nil && (!stored.Load() || !delayed.Load()) {
		return errors.New("want both stored and delayed batches")
	}
	return err
}

// joinLargeGroup has consumers of 400 topics join again and again, until a generation has them all.
func (n *neighbors) joinLargeGroup(ctx context.Context, name string) error {
	const members = 60
	var subscribed kmsg.ConsumerMemberMetadata
	for i := range 400 {
		subscribed.Topics = append(subscribed.Topics, similarName(i))
	}
	joining, stable := context.WithCancelCause(ctx)
	errStable := errors.New("stable")
	defer stable(nil)
	err := n.connections(joining, name, members, func(ctx context.Context, conn *kafkatest.Conn) error {
		req := kafkatest.Join(name)
		req.RebalanceTimeoutMillis, req.Protocols[0].Metadata = 30_000, subscribed.AppendTo(nil)
		for {
			resp, err := neighborCall[*kmsg.JoinGroupResponse](conn, req)
			if err != nil {
				return err
			}
			if len(resp.Members) == members {
				stable(errStable)
			}
			req.MemberID = resp.MemberID
			if !harness.Sleep(ctx, kafkaPause) {
				return ctx.Err()
			}
		}
	})
	if errors.Is(context.Cause(joining), errStable) {
		return nil
	}
	return err
}

// produceDenied sends batches that would expand to 15 MB each.
func (n *neighbors) produceDenied(ctx context.Context, name string) error {
	records := make([]kmsg.Record, 15)
	for i := range records {
		records[i].Value = make([]byte, 1_000_000)
	}
	header := kmsg.RecordBatch{ProducerID: -1, Attributes: int16(kafka.Gzip)}
	batch := kafkatest.Batch(header, func(raw []byte) []byte {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		_, _ = w.Write(raw) // a bytes.Buffer does not fail
		_ = w.Close()
		return out.Bytes()
	}, records...)
	return repeat(ctx, n, name, 8, kafkatest.Produce(name, 0, batch), func(resp *kmsg.ProduceResponse) error {
		return wantCode(resp.Topics[0].Partitions[0].ErrorCode, kafka.TopicAuthorizationFailed)
	})
}

const hoardedPartitions = 25

func (n *neighbors) createHoarded(ctx context.Context, name string) error {
	err := n.cluster.CLI().RunAll(ctx, "acl grant listing consume group:modest*")
	return errors.Join(err, n.create(ctx, name, dataset{partitions: hoardedPartitions}))
}

// fillCoordinators creates groups until all coordinators refuse that. Another principal must still be able to.
func (n *neighbors) fillCoordinators(ctx context.Context, name string) error {
	const inARow = 40 // groups, which makes it unlikely that a coordinator has none of them
	commit := func(conn *kafkatest.Conn, group string) (code int16, err error) {
		req := kafkatest.Commit(group, name, 0, 1)
		req.Topics[0].Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, hoardedPartitions)
		for i := range req.Topics[0].Partitions {
			req.Topics[0].Partitions[i] = kmsg.OffsetCommitRequestTopicPartition{
				Partition: int32(i), Metadata: new(strings.Repeat("m", 4000))}
		}
		resp, err := neighborCall[*kmsg.OffsetCommitResponse](conn, req)
		if err != nil {
			return 0, err
		}
		return resp.Topics[0].Partitions[0].ErrorCode, nil
	}
	err := n.connections(ctx, name, 1, func(_ context.Context, conn *kafkatest.Conn) error {
		for i, refused := 0, 0; refused < inARow; i++ {
			code, err := commit(conn, fmt.Sprint(name, i))
			if err != nil {
				return err
			}
			refused++
			if code != int16(kafka.InvalidCommitOffsetSize) {
				refused = 0
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return n.connections(ctx, "listing", 1, func(_ context.Context, conn *kafkatest.Conn) error {
		code, err := commit(conn, "modest")
		return errors.Join(err, wantCode(code, kafka.None))
	})
}

// listWithoutReading asks for the metadata of all topics, and never reads a response.
func (n *neighbors) listWithoutReading(ctx context.Context, name string) error {
	end := time.Now().Add(tenantTime)
	return n.connections(ctx, name, 100, func(ctx context.Context, conn *kafkatest.Conn) error {
		_, err := conn.Send(kafkatest.Metadata())
		harness.Sleep(ctx, time.Until(end))
		return err
	})
}

const largeBatchPartitions = 20

func (n *neighbors) createLargeBatches(ctx context.Context, name string) error {
	return n.create(ctx, name, dataset{partitions: largeBatchPartitions, count: largeBatchPartitions,
		message: func(int) *client.Message { return &client.Message{Payload: make([]byte, 900_000)} }})
}

// fetchLargeBatches has each of 100 consumers ask for 18 MB at once, until it gets some of that.
func (n *neighbors) fetchLargeBatches(ctx context.Context, name string) error {
	req := kafkatest.Fetch(name, make([]int64, largeBatchPartitions)...)
	req.MaxWaitMillis = 500
	return n.connections(ctx, name, 100, func(_ context.Context, conn *kafkatest.Conn) error {
		for {
			resp, err := neighborCall[*kmsg.FetchResponse](conn, req)
			if err != nil {
				return err
			}
			for _, p := range resp.Topics[0].Partitions {
				if len(p.RecordBatches) > 0 {
					return nil
				}
			}
		}
	})
}
