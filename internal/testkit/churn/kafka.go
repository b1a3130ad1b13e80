package churn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// Values of Kafka's protocol.
const (
	memberIDRequired = 79
	leaveEpoch       = -1
	acceptRecord     = 1
	fetchWaitMillis  = 200
)

// kafkaConn keeps the first failure of a sequence of requests. Later requests then get empty responses.
type kafkaConn struct {
	conn         kafkatest.Conn
	err          error
	fetchSession int32
}

func call[Response kmsg.Response](k *kafkaConn, req kmsg.Request) Response {
	resp := req.ResponseKind()
	if k.err == nil {
		if got, err := k.conn.Call(req); err != nil {
			k.err = fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
		} else {
			resp = got
		}
	}
	return resp.(Response) //nolint:forcetypeassert // the caller names the request's response
}

func (k *kafkaConn) check(action string, code int16) {
	if k.err == nil && code != 0 {
		k.err = fmt.Errorf("%s: Kafka error code %d", action, code)
	}
}

// withKafka runs a session at any broker. Like a client after a leader change, it starts again if the session fails.
func (l *Load) withKafka(ctx context.Context, session func(*kafkaConn)) error {
	return retry(ctx, func() error {
		address := l.anyOf(l.cfg.KafkaBrokers)
		plain, err := l.dial(ctx, address)
		if err != nil {
			return err
		}
		settings := l.cfg.Client.TLS.Clone()
		settings.ServerName, _, _ = net.SplitHostPort(address)
		k := &kafkaConn{conn: kafkatest.Conn{Conn: tls.Client(plain, settings)}}
		defer func() { _ = k.conn.Close() }()
		defer context.AfterFunc(ctx, func() { _ = plain.Close() })()
		login, err := k.conn.Login("PLAIN", l.cfg.Client.Token)
		if err != nil {
			return err
		}
		k.check("log in", login.ErrorCode)
		session(k)
		return k.err
	})
}

func (l *Load) produceWithKafka(ctx context.Context, _ *client.Client) error {
	record := kmsg.Record{Value: l.ledger.newOrder()}
	return l.withKafka(ctx, func(k *kafkaConn) {
		producer := call[*kmsg.InitProducerIDResponse](k,
			&kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1})
		k.check("get a producer ID", producer.ErrorCode)
		header := kmsg.RecordBatch{ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch, FirstTimestamp: 1}
		produce := kafkatest.Produce(orders, l.random.Int32N(orderPartitions), kafkatest.Batch(header, nil, record))
		for _, topic := range call[*kmsg.ProduceResponse](k, produce).Topics {
			k.check("produce", topic.Partitions[0].ErrorCode)
		}
	})
}

func (k *kafkaConn) commit(req *kmsg.OffsetCommitRequest) {
	for _, topic := range call[*kmsg.OffsetCommitResponse](k, req).Topics {
		for _, p := range topic.Partitions {
			k.check("commit", p.ErrorCode)
		}
	}
}

func (l *Load) deleteIfCleaningUp(ctx context.Context, group string) error {
	if !l.cfg.CleansUp {
		return nil
	}
	return l.deleteGroup(ctx, group)
}

func (l *Load) deleteGroup(ctx context.Context, group string) error {
	return l.withKafka(ctx, func(k *kafkaConn) {
		request := &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{group}}
		for _, g := range call[*kmsg.DeleteGroupsResponse](k, request).Groups {
			k.check("delete a group", g.ErrorCode)
		}
	})
}

// useTemporaryGroup joins a new group with the consumer protocol, commits an offset and leaves.
func (l *Load) useTemporaryGroup(ctx context.Context, _ *client.Client) error {
	group, member := l.newName("console"), l.newName("member")
	err := l.withKafka(ctx, func(k *kafkaConn) {
		heartbeat := kafkatest.ConsumerJoin(group, member, orders)
		joined := call[*kmsg.ConsumerGroupHeartbeatResponse](k, heartbeat)
		k.check("join", joined.ErrorCode)
		heartbeat.MemberEpoch = leaveEpoch
		k.check("leave", call[*kmsg.ConsumerGroupHeartbeatResponse](k, heartbeat).ErrorCode)
		k.commit(kafkatest.Commit(group, orders, 0, 0))
	})
	return errors.Join(err, l.deleteIfCleaningUp(ctx, group))
}

// report reads the new orders as a member of a classic group.
func (l *Load) report(ctx context.Context, _ *client.Client) error {
	err := l.withKafka(ctx, func(k *kafkaConn) {
		join := kafkatest.Join(reporting)
		join.SessionTimeoutMillis = 10_000 // a failed session must not hold up the next one for long
		joined := call[*kmsg.JoinGroupResponse](k, join)
		if joined.ErrorCode == memberIDRequired {
			join.MemberID = joined.MemberID
			joined = call[*kmsg.JoinGroupResponse](k, join)
		}
		k.check("join", joined.ErrorCode)
		sync := &kmsg.SyncGroupRequest{Version: 3, Group: reporting, Generation: joined.Generation, MemberID: joined.MemberID}
		k.check("sync", call[*kmsg.SyncGroupResponse](k, sync).ErrorCode)

		offsets := k.committedOffsets(reporting)
		for k.err == nil && l.ledger.hasUnread(reporting) {
			k.fetch(offsets, func(value []byte) { l.ledger.receive(reporting, value) })
		}
		// An abandoned session would stay in the node's cache until its room is needed.
		call[*kmsg.FetchResponse](k, &kmsg.FetchRequest{Version: 11, SessionID: k.fetchSession, SessionEpoch: leaveEpoch})
		commit := &kmsg.OffsetCommitRequest{Version: 7, Group: reporting, Generation: joined.Generation,
			MemberID: joined.MemberID, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: orders}}}
		for partition, offset := range offsets {
			commit.Topics[0].Partitions = append(commit.Topics[0].Partitions,
				kmsg.OffsetCommitRequestTopicPartition{Partition: int32(partition), Offset: offset})
		}
		k.commit(commit)
		leave := &kmsg.LeaveGroupRequest{Version: 2, Group: reporting, MemberID: joined.MemberID}
		k.check("leave", call[*kmsg.LeaveGroupResponse](k, leave).ErrorCode)
	})
	return errors.Join(err, l.ledger.missing(reporting))
}

// committedOffsets returns a group's offset in each partition of orders, or 0 if it has none.
func (k *kafkaConn) committedOffsets(group string) []int64 {
	offsets := make([]int64, orderPartitions)
	resp := call[*kmsg.OffsetFetchResponse](k, &kmsg.OffsetFetchRequest{Version: 7, Group: group})
	k.check("fetch offsets", resp.ErrorCode)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			offsets[p.Partition] = max(p.Offset, 0)
		}
	}
	return offsets
}

// fetch passes the orders from the offsets on to receive, and advances the offsets.
func (k *kafkaConn) fetch(offsets []int64, receive func(value []byte)) {
	request := kafkatest.Fetch(orders, offsets...)
	request.MaxWaitMillis = fetchWaitMillis
	request.SessionID = k.fetchSession // which the new one replaces
	for i := range request.Topics[0].Partitions {
		request.Topics[0].Partitions[i].CurrentLeaderEpoch = -1
	}
	resp := call[*kmsg.FetchResponse](k, request)
	k.check("fetch", resp.ErrorCode)
	k.fetchSession = resp.SessionID
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			k.check("fetch", p.ErrorCode)
			for _, record := range k.decode(p.RecordBatches) {
				receive(record.Value)
				offsets[p.Partition] = record.Offset + 1
			}
		}
	}
}

func (k *kafkaConn) decode(batches []byte) []kafkatest.Record {
	records, err := kafkatest.Records(batches)
	k.err = errors.Join(k.err, err)
	return records
}
