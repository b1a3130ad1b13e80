package apptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/twmb/franz-go/pkg/kmsg"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

func succeed[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// deliveryCounts counts the deliveries to each consumer.
type deliveryCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

func (d *deliveryCounts) add(name string, n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.counts[name] += n
	return d.counts[name]
}

// The message fails once in the subscription "failing". The others speak every protocol that apptest serves.
func TestARedriveReachesItsSubscriptionsAndPassesTheCheck(t *testing.T) {
	const topic = "shop.orders"
	shared := tapedeckv1.Mode_MODE_SHARED
	for _, to := range []string{topic, ""} {
		t.Run(fmt.Sprintf("to=%q", to), func(t *testing.T) {
			got := &deliveryCounts{counts: map[string]int{}}
			c := replayFaults(t, "", Options{Nodes: 1, Kafka: true, Pubsub: true}, func(c *Cluster) {
				c.CreateTopic(topic, 1)
				c.CreateTopic("dead", 1)
				for _, s := range []*tapedeckv1.CreateSubscriptionRequest{
					{Name: "failing", MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"},
					{Name: "ordered"}, {Name: "shared", Mode: shared}, {Name: "keyed", Mode: shared, KeyOrdered: true},
				} {
					s.Topic = topic
					succeed(c.admin.CreateSubscription(c.ctx, s))
					consume(c, topic+"/"+s.GetName(), func(_ context.Context, m *client.Message) error {
						if got.add(s.GetName(), 1) == 1 && s.GetName() == "failing" {
							m.Reject(errors.New("the first time"))
						}
						return nil
					})
				}
				consumeWithPubsub(c, got)
				pollShareGroup := joinShareGroup(c, topic, got)

				c.Publish(topic, "ann", "lamp")
				time.Sleep(2 * time.Second)
				succeed(c.admin.Redrive(c.ctx, client.RedriveRequest{Topic: "dead", To: to}))
				c.Publish(topic, "ann", "desk")
				pollShareGroup()
				time.Sleep(5 * time.Second)
			})
			for _, name := range []string{"failing", "ordered", "shared", "keyed", "pull", "stream", "share"} {
				want := 3
				if to == "" && name != "failing" {
					want = 2
				}
				if got.counts[name] != want {
					t.Errorf("%s got %d messages, want %d", name, got.counts[name], want)
				}
			}
			if line := c.verdicts.Line(); !strings.Contains(line, "no duplicates") || !c.history.final.Drained {
				t.Errorf("got %q, and not checked: %q", line, c.notChecked)
			}
		})
	}
}

func consumeWithPubsub(c *Cluster, got *deliveryCounts) {
	const prefix = "projects/shop/subscriptions/"
	api := pubsubpb.NewSubscriberClient(succeed(DialPubsub(c.ctx, c.ClientConfig())))
	for _, name := range []string{"pull", "stream"} {
		succeed(api.CreateSubscription(c.ctx,
			&pubsubpb.Subscription{Name: prefix + name, Topic: "projects/shop/topics/orders"}))
	}
	ack := func(name string, messages []*pubsubpb.ReceivedMessage) {
		for _, m := range messages {
			got.add(name, 1)
			_, _ = api.Acknowledge(c.ctx,
				&pubsubpb.AcknowledgeRequest{Subscription: prefix + name, AckIds: []string{m.GetAckId()}})
		}
	}
	go func() {
		for sleep(c.ctx, 100*time.Millisecond) {
			pulled, _ := api.Pull(c.ctx, &pubsubpb.PullRequest{Subscription: prefix + "pull", MaxMessages: 5})
			ack("pull", pulled.GetReceivedMessages())
		}
	}()
	stream := succeed(api.StreamingPull(c.ctx))
	_ = stream.Send(&pubsubpb.StreamingPullRequest{Subscription: prefix + "stream", StreamAckDeadlineSeconds: 60})
	go func() {
		for pulled, err := stream.Recv(); err == nil; pulled, err = stream.Recv() {
			ack("stream", pulled.GetReceivedMessages())
		}
	}()
}

// joinShareGroup returns a function that accepts the records that wait.
func joinShareGroup(c *Cluster, topic string, got *deliveryCounts) (poll func()) {
	cfg := c.ClientConfig()
	conn := kafkatest.Conn{Conn: succeed(cfg.Dial(c.ctx, "tcp", KafkaBrokers(cfg)[0]))}
	joined := succeed(conn.Call(kafkatest.ShareJoin("g", "m", topic))).(*kmsg.ShareGroupHeartbeatResponse)
	id := joined.Assignment.TopicPartitions[0].TopicID
	return func() {
		defer func() { _ = conn.Close() }()
		fetched := succeed(conn.Call(kafkatest.ShareFetch("g", "m", id, 0))).(*kmsg.ShareFetchResponse)
		for i, r := range fetched.Topics[0].Partitions[0].AcquiredRecords {
			count := int(r.LastOffset - r.FirstOffset + 1)
			got.add("share", count)
			accepts := slices.Repeat([]int8{sharegroup.Accept}, count)
			succeed(conn.Call(kafkatest.ShareAcknowledge("g", "m", int32(i+1), id, 0, r.FirstOffset, accepts...)))
		}
	}
}

// A skip takes the subscription out of the check, but not its topic.
func TestRepeatedAndDivertedRedrivesPassTheCheck(t *testing.T) {
	replayFaults(t, "", Options{Nodes: 1}, func(c *Cluster) {
		for _, topic := range []string{"t", "dead", "other"} {
			c.CreateTopic(topic, 1)
		}
		succeed(c.admin.CreateSubscription(c.ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: "s",
			MaxDeliveryAttempts: 5, DeadLetterTopic: "dead"}))
		c.Publish("t", "", "poison")
		c.Publish("other", "", "lamp")
		succeed(c.admin.SkipMessage(c.ctx,
			&tapedeckv1.SkipMessageRequest{Subscription: "t/s", Partition: new(uint32(0)), Offset: new(uint64(0))}))
		time.Sleep(2 * time.Second)
		first := []*tapedeckv1.LetterPosition{{}}
		for _, r := range []client.RedriveRequest{{}, {Positions: first}, {Positions: first, To: "other"}} {
			r.Topic = "dead"
			if result := succeed(c.admin.Redrive(c.ctx, r)); result.Redriven != 1 {
				t.Errorf("%+v gave %+v", r, result)
			}
		}
	})
}
