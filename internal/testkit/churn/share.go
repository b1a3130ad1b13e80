package churn

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

// createPacking lets the lasting share group begin at the first order.
func (l *Load) createPacking(ctx context.Context) error {
	return l.withKafka(ctx, func(k *kafkaConn) {
		request := kafkatest.ConfigureGroup(packing, "share.auto.offset.reset", "earliest")
		for _, r := range call[*kmsg.IncrementalAlterConfigsResponse](k, request).Resources {
			k.check("configure a group", r.ErrorCode)
		}
	})
}

func (l *Load) pack(ctx context.Context, _ *client.Client) error {
	err := l.shareOrders(ctx, packing, func(values [][]byte) bool {
		for _, value := range values {
			l.ledger.receive(packing, value)
		}
		return l.ledger.hasUnread(packing)
	})
	return errors.Join(err, l.ledger.missing(packing))
}

// useTemporaryShareGroup fetches once in a new share group, which thereby gets a subscription.
func (l *Load) useTemporaryShareGroup(ctx context.Context, _ *client.Client) error {
	group := l.newName("share")
	err := l.shareOrders(ctx, group, func([][]byte) bool { return false })
	return errors.Join(err, l.deleteGroup(ctx, group)) // it would never expire
}

// shareOrders joins a share group, accepts the values of each fetch until handle returns false, and leaves.
func (l *Load) shareOrders(ctx context.Context, group string, handle func(values [][]byte) bool) error {
	member := l.newName("member")
	return l.withKafka(ctx, func(k *kafkaConn) {
		heartbeat := kafkatest.ShareJoin(group, member, orders)
		k.check("join", call[*kmsg.ShareGroupHeartbeatResponse](k, heartbeat).ErrorCode)
		partitions := make([]int32, orderPartitions)
		for i := range partitions {
			partitions[i] = int32(i)
		}
		fetch := kafkatest.ShareFetch(group, member, k.topicID(orders), partitions...)
		fetch.MaxWaitMillis = fetchWaitMillis
		for wantsMore := true; wantsMore && k.err == nil; {
			wantsMore = handle(k.fetchShare(fetch))
			fetch.ShareSessionEpoch++
		}
		// The last request has the remaining acknowledgements, and closes the session.
		fetch.ShareSessionEpoch = leaveEpoch
		k.fetchShare(fetch)
		heartbeat.MemberEpoch = leaveEpoch
		k.check("leave", call[*kmsg.ShareGroupHeartbeatResponse](k, heartbeat).ErrorCode)
	})
}

// fetchShare returns the values of a fetch, and replaces the request's acknowledgements with theirs.
func (k *kafkaConn) fetchShare(fetch *kmsg.ShareFetchRequest) (values [][]byte) {
	resp := call[*kmsg.ShareFetchResponse](k, fetch)
	k.check("fetch", resp.ErrorCode)
	requested := fetch.Topics[0].Partitions
	for i := range requested {
		requested[i].AcknowledgementBatches = nil
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			k.check("fetch", p.ErrorCode)
			k.check("acknowledge", p.AcknowledgeErrorCode)
			for _, record := range k.decode(p.Records) {
				values = append(values, record.Value)
			}
			acks := &requested[p.Partition].AcknowledgementBatches
			for _, acquired := range p.AcquiredRecords {
				*acks = append(*acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: acquired.FirstOffset, LastOffset: acquired.LastOffset, AcknowledgeTypes: []int8{acceptRecord}})
			}
		}
	}
	return values
}

func (k *kafkaConn) topicID(name string) (id [16]byte) {
	request := kafkatest.Metadata(name)
	request.Version = 12
	for _, topic := range call[*kmsg.MetadataResponse](k, request).Topics {
		k.check("get metadata", topic.ErrorCode)
		id = topic.TopicID
	}
	return id
}
