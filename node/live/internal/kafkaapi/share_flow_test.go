package kafkaapi_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	core "github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/live/internal/kafkaapi"
)

func TestASlowShareConsumerLeavesOtherPartitionsToOthers(t *testing.T) {
	c := start(t, 1)
	equal(t, "the configuration", c.configureGroup("share.auto.offset.reset", "earliest"), 0)
	for p, value := range []string{"a", "b", "c"} {
		c.produce(kafkatest.Produce("t", int32(p), kafkatest.Plain(value, value)), 0, 0)
	}
	var got []string
	for _, id := range []string{"first", "second", "third"} {
		m := c.shareMember(id, 0, 1, 2)
		got = append(got, m.acquire(longWait))
		equal(t, "a prefetch", m.format(call[*kmsg.ShareFetchResponse](m.conn, m.request(10))), "")
	}
	slices.Sort(got)
	equal(t, "the responses", strings.Join(got, ", "), "a#1 a#1, b#1 b#1, c#1 c#1")
}

func TestAShareFetchWithKeyOrderNamesAnotherLeader(t *testing.T) {
	c := start(t, 3)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}))
	m := c.shareMember("a", 0, 1, 2)
	eventually(t, "n1 names the leader of another node's partition", func() bool {
		resp := call[*kmsg.ShareFetchResponse](m.conn, m.request(10))
		partitions := c.metadata("t").Topics[0].Partitions
		return slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.ShareFetchResponseTopicPartition) bool {
			leader := partitions[p.Partition]
			isNamed := p.CurrentLeader.LeaderID == leader.Leader && p.CurrentLeader.LeaderEpoch == leader.LeaderEpoch
			hasAddress := slices.ContainsFunc(resp.NodeEndpoints, func(e kmsg.ShareFetchResponseNodeEndpoint) bool {
				return e.NodeID == leader.Leader
			})
			return kafka.Code(p.ErrorCode) == kafka.NotLeaderOrFollower && isNamed && hasAddress
		})
	})
}

// leaderOf returns the node that metadata names for a topic's first partition.
func (c *cluster) leaderOf(topic string) model.NodeID {
	resp := c.metadata(topic)
	for _, b := range resp.Brokers {
		for node, address := range c.addresses {
			if b.NodeID == resp.Topics[0].Partitions[0].Leader && address == fmt.Sprintf("%s:%d", b.Host, b.Port) {
				return node
			}
		}
	}
	return ""
}

func TestAKafkaLeaderStaysWhileItsShareConsumersHoldKeys(t *testing.T) {
	c := start(t, 3)
	must(c.native.CreateSubscription(t.Context(), &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "g",
		Mode: tapedeckv1.Mode_MODE_SHARED, KeyOrdered: true}))
	must(c.native.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "plain", Partitions: 1, Replicas: 3}))
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	former := c.leaderOf("t")
	holder, other := c.shareMember("holder", 0), c.shareMember("other", 0)
	holder.conn = c.dial(former)
	other.conn = c.dial(former)
	equal(t, "the record", holder.acquire(longWait), "a#1")

	next := model.NodeID("n1")
	if former == next {
		next = "n2"
	}
	transfer := func(topic string, to model.NodeID) {
		eventually(t, "a transfer ends", func() bool {
			err := c.native.TransferLeader(t.Context(),
				&tapedeckv1.TransferLeaderRequest{Topic: topic, ToNode: string(to)})
			got := must(c.native.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: topic}))
			return err == nil && got.GetPartitions()[0].GetLeader() == string(to)
		})
	}
	transfer("plain", former)
	eventually(t, "both topics have the same leader", func() bool { return c.leaderOf("plain") == former })
	transfer("t", next)
	equal(t, "a fetch that notices the transfer", other.acquire(0), "")
	// The node records all its partitions together, so this one shows that it has left out the first.
	transfer("plain", next)
	eventually(t, "the topic without key order has moved", func() bool { return c.leaderOf("plain") == next })
	equal(t, "the leader while the record is out", c.leaderOf("t"), former)

	equal(t, "the accept", holder.acknowledge(0, accept), 0)
	accepted := time.Now()
	eventually(t, "the former leader redirects", func() bool {
		resp := call[*kmsg.ShareFetchResponse](other.conn, other.request(10))
		return kafka.Code(resp.Topics[0].Partitions[0].ErrorCode) == kafka.NotLeaderOrFollower
	})
	equal(t, "the leader after the accept", c.leaderOf("t"), next)
	equal(t, "it was handed over before the new leader's limit", time.Since(accepted) < kafkaapi.MaxKeyWait, true)
}

func TestAThrottledCoordinatorLosesNoAcknowledgement(t *testing.T) {
	var calls atomic.Int64
	c := start(t, 1, func(cfg *live.Config) {
		cfg.Intercept = func(req core.Client, handle handler) (core.ClientResult, *model.Error) {
			switch req.(type) {
			case *core.Ack, *core.Nack:
				if calls.Add(1)%2 == 1 {
					return nil, model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, 0, "it is transferring")
				}
			}
			return handle()
		}
	})
	equal(t, "the configuration", c.configureGroup("share.auto.offset.reset", "earliest",
		"share.record.lock.duration.ms", "600000"), 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a", "b")), 0, 0)
	first := c.shareMember("first", 0)
	equal(t, "the records", first.acquire(longWait), "a#1 b#1")
	equal(t, "the accept", first.acknowledge(0, accept), 0)
	_ = first.Close()
	equal(t, "the record of the closed consumer", c.shareMember("second", 0).acquire(longWait), "b#2")
}

func TestAStoppingNodeGivesBackTheRecordsOfAnIdleConnection(t *testing.T) {
	c := start(t, 3)
	equal(t, "the configuration", c.configureGroup("share.auto.offset.reset", "earliest",
		"share.record.lock.duration.ms", "600000"), 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	first, second := c.shareMember("first", 0), c.shareMember("second", 0)
	second.conn = c.dial("n2")
	equal(t, "the record", first.acquire(longWait), "a#1")
	equal(t, "the stop", c.Stop("n1"), nil)
	equal(t, "the released record", second.acquire(longWait), "a#1")
}

func TestAStoppingNodeGivesBackTheRecordsOfAPullInProgress(t *testing.T) {
	leased, draining := make(chan struct{}), make(chan struct{})
	c := start(t, 3, func(cfg *live.Config) {
		if cfg.ID != "n1" {
			return
		}
		cfg.InterceptContext = func(ctx context.Context, req core.Client, handle handler) (core.ClientResult, *model.Error) {
			result, err := handle()
			if pulled, ok := result.(*core.PullResult); !ok || len(pulled.Ranges) == 0 {
				return result, err
			}
			close(leased)
			<-draining
			if ctx.Err() != nil { // as if the coordinator's response were still on its way
				return nil, model.Errorf(model.Canceled, "the client canceled the request")
			}
			return result, err
		}
	})
	equal(t, "the configuration", c.configureGroup("share.auto.offset.reset", "earliest",
		"share.record.lock.duration.ms", "600000"), 0)
	c.produce(kafkatest.Produce("t", 0, kafkatest.Plain("a")), 0, 0)
	first, second := c.shareMember("first", 0), c.shareMember("second", 0)
	second.conn = c.dial("n2")
	go func() { _, _ = first.Call(first.request(longWait)) }()
	<-leased
	go func() {
		_, _ = io.Copy(io.Discard, c.conn) // the drain closes idle connections
		close(draining)
	}()
	equal(t, "the stop", c.Stop("n1"), nil)
	equal(t, "the record", second.acquire(longWait), "a#1")
}
