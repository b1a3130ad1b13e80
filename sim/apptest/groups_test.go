package apptest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// consumeInGroup reads partition 0 of the topic in as a member of the group g. Any error ends it.
func consumeInGroup(ctx context.Context, cfg client.Config) error {
	m := &idleMember{cfg: cfg, group: "g",
		subscription: groupSubscription{topics: []string{"in"}, assignors: []string{"range"}}}
	joined := m.join(ctx)
	if joined == nil {
		return errors.New("cannot join")
	}
	m.call(ctx, &kmsg.SyncGroupRequest{Version: 3, Group: "g", MemberID: m.id, Generation: joined.Generation})
	stored, ok := m.call(ctx, &kmsg.OffsetFetchRequest{Version: 5, Group: "g"}).(*kmsg.OffsetFetchResponse)
	if !ok {
		return errors.New("cannot read the offsets")
	}
	var next int64
	if len(stored.Topics) > 0 {
		next = stored.Topics[0].Partitions[0].Offset
	}
	for sleep(ctx, pollInterval) {
		fetched, ok := m.call(ctx, kafkatest.Fetch("in", next)).(*kmsg.FetchResponse)
		if !ok {
			return errors.New("cannot fetch")
		}
		records, err := kafkatest.Records(fetched.Topics[0].Partitions[0].RecordBatches)
		if err != nil {
			return err
		}
		if len(records) == 0 {
			m.call(ctx, &kmsg.HeartbeatRequest{Version: 3, Group: "g", MemberID: m.id, Generation: joined.Generation})
			continue
		}
		time.Sleep(20 * time.Millisecond)
		next += int64(len(records))
		commit := kafkatest.Commit("g", "in", 0, next)
		commit.MemberID, commit.Generation = m.id, joined.Generation
		_ = retry(ctx, func() error {
			response, ok := m.call(ctx, commit).(*kmsg.OffsetCommitResponse)
			if !ok || response.Topics[0].Partitions[0].ErrorCode != 0 {
				return errors.New("cannot commit")
			}
			return nil
		})
	}
	return ctx.Err()
}

// replayFaults runs a test with the faults of a file instead of those of a seed, and returns the finished cluster.
func replayFaults(t *testing.T, faults string, options Options, test func(*Cluster)) (replayed *Cluster) {
	saveFaults(t, faults)
	Run(t, options, func(_ *testing.T, c *Cluster) {
		if c.fixed {
			replayed = c
			c.allowsNoFaults = true // many of these tests have no messages
			test(c)
		}
	})
	return replayed
}

// withoutTimes returns the texts of the formatted events.
func withoutTimes(events string) string {
	var texts []string
	for line := range strings.Lines(events) {
		if _, text, ok := strings.Cut(line, "s "); ok && strings.HasPrefix(line, " ") {
			texts = append(texts, strings.TrimSpace(text))
		}
	}
	return strings.Join(texts, "; ")
}

func TestFaultsReachConsumerGroups(t *testing.T) {
	const start = "published by admin: partition 0, offset 0; delivered to client1 (group g); "
	const again = "redelivered to client1 (group g); committed by client1"
	for _, test := range []struct{ name, fault, want string }{
		{"after delivery", `"crash after delivery" for=4s after=5ms`, "crash after delivery: client1 is killed; " + again},
		{"before commit", `"crash before ack" for=4s`,
			"commit from client1: lost; crash before ack: client1 is killed; " + again},
		{"after commit", `"crash after ack" for=4s`, "committed by client1; crash after ack: client1 is killed"},
		{"lost commits", `"lost acks" for=4s`, "commit from client1: lost ("},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := replayFaults(t, "fault "+test.fault, Options{Nodes: 1, Kafka: true}, func(c *Cluster) {
				c.CreateTopic("in", 1)
				c.GoWithConfig(consumeInGroup)
				time.Sleep(5 * time.Second)
				c.StartFaults()
				c.Publish("in", "", "lamp")
				c.AwaitCommitted("g", "in")
				c.Explain("in", "", "lamp")
			})
			if story := c.tell(c.explained[0]); !strings.HasPrefix(withoutTimes(story), start+test.want) {
				t.Errorf("want %q, got the %s", start+test.want, story)
			}
		})
	}
}

func TestRebalanceJoinsAGroupWithAuthentication(t *testing.T) {
	options := Options{Nodes: 1, Kafka: true, Auth: true}
	c := replayFaults(t, `fault "rebalance" for=2s`, options, func(c *Cluster) {
		var largest atomic.Int32
		c.CreateTopic("in", 1)
		c.GoWithConfig(func(ctx context.Context, cfg client.Config) error {
			m := &idleMember{cfg: cfg, group: "g", subscription: groupSubscription{assignors: []string{"range"}}}
			for joined := m.join(ctx); joined != nil; joined = m.join(ctx) {
				largest.Store(max(largest.Load(), int32(len(joined.Members))))
				m.holdAssignment(ctx, joined.Generation)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		c.StartFaults()
		time.Sleep(4 * time.Second)
		group, err := c.admin.GetGroup(c.ctx, "g")
		if err != nil || largest.Load() != 2 || len(group.GetMembers()) != 1 {
			c.t.Errorf("the group had up to %d members, and is now %v (%v)", largest.Load(), group, err)
		}
	})
	if log := formatEvents(c.log.faults(), printedEvents); withoutTimes(log) != "rebalance: group g for 2s; heal" {
		t.Errorf("the faults are:\n%s", log)
	}
}

func TestFaultsWithoutAnEffectAreNotLogged(t *testing.T) {
	var faults string
	for _, kind := range []Fault{LostAcks, LostResponses, Rebalance, Rebalance, CrashAfterDelivery, CrashBeforeAck} {
		faults += fmt.Sprintf("fault %q for=4s\n", kind)
	}
	c := replayFaults(t, faults, Options{Nodes: 1, Kafka: true}, func(c *Cluster) {
		gone := &idleMember{cfg: c.ClientConfig(), group: "g", subscription: groupSubscription{assignors: []string{"range"}}}
		if gone.join(c.ctx) == nil {
			c.t.Fatal("cannot join")
		}
		gone.leave()
		c.StartFaults()
		time.Sleep(10 * time.Second)
	})
	if log := formatEvents(c.log.faults(), printedEvents); withoutTimes(log) != "heal" {
		t.Errorf("the faults are:\n%s", log)
	}
}

// A restart waits for a function that is slow to return, but not for one that needs the network to return.
func TestRestartAfterACrash(t *testing.T) {
	for name, test := range map[string]struct {
		shutDown    func(client.Config)
		wantRunning int32
	}{
		"slow": {func(client.Config) { time.Sleep(time.Minute) }, 1},
		"reconnecting": {func(cfg client.Config) {
			_ = retry(context.Background(), func() error {
				_, err := cfg.Dial(context.Background(), "tcp", cfg.Addresses[0])
				return err
			})
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			var running atomic.Int32
			replayFaults(t, `fault "application crash" for=1s target=client1`, Options{Nodes: 1}, func(c *Cluster) {
				c.CreateTopic("t", 1)
				c.GoWithConfig(func(ctx context.Context, cfg client.Config) error {
					running.Add(1)
					defer running.Add(-1)
					publishOnce(ctx, cfg)
					<-ctx.Done()
					if c.ctx.Err() == nil {
						test.shutDown(cfg)
					}
					return nil
				})
				c.StartFaults()
				time.Sleep(10 * time.Second)
				if running.Load() != test.wantRunning {
					c.t.Errorf("%d instances are running, want %d", running.Load(), test.wantRunning)
				}
			})
			if running.Load() != 0 {
				t.Errorf("%d instances have outlived the test", running.Load())
			}
		})
	}
}

func TestAwaitCommittedReportsWhatIsMissing(t *testing.T) {
	testrun.RunFailing(t, func() {
		for _, names := range [][2]string{{"g", "in"}, {"nobody", "in"}, {"g", "missing"}} {
			Run(t, Options{Nodes: 1, Kafka: true, Timeout: 10 * time.Second}, func(_ *testing.T, c *Cluster) {
				c.CreateTopic("in", 2)
				cfg := c.ClientConfig()
				// Partition 1 has a message, but no committed offset.
				for _, request := range []kmsg.Request{
					kafkatest.Produce("in", 1, kafkatest.Plain("a")), kafkatest.Commit("g", "in", 0, 0),
				} {
					_, _ = callKafka(c.ctx, cfg, KafkaBrokers(cfg)[0], request)
				}
				c.AwaitCommitted(names[0], names[1])
			})
		}
	}, "wait for group g on in: uncommitted messages: 1", "wait for group nobody on in: read the group",
		"wait for group g on missing", "your code is at:", "groups_test.go:", "in apptest.(*Cluster).AwaitCommitted")
}

func TestAFetchBelongsToTheGroupWhoseExpressionMatches(t *testing.T) {
	r := &recorder{groupMembers: map[groupMember]groupSubscription{}}
	heartbeat := &call.ConsumerHeartbeat{HasPattern: true, Pattern: "orders|jobs-.*"}
	heartbeat.Group = "g"
	r.observeHeartbeat("host", heartbeat)
	for topic, want := range map[string]string{"orders": "g", "jobs-1": "g", "orders-1": ""} {
		if got := r.groupOf("host", &call.Fetch{Topic: topic}); got != want {
			t.Errorf("a fetch of %s has the group %q, want %q", topic, got, want)
		}
	}
}
