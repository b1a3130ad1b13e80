//go:build integration

package kafkaclients

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

type group = tapedeckv1.GetGroupResponse

func (c *cluster) await(what string, done func(context.Context) bool) {
	c.t.Helper()
	check(c.t, c.Await(c.context(), stepTimeout, func(ctx context.Context) error {
		if !done(ctx) {
			return fmt.Errorf("still waiting for %s", what)
		}
		return nil
	}))
}

// awaitGroup asks the running nodes until a group satisfies done.
func (c *cluster) awaitGroup(name string, done func(*group) bool) (g *group) {
	c.t.Helper()
	check(c.t, c.Await(c.context(), stepTimeout, func(ctx context.Context) (err error) {
		for _, n := range c.Nodes {
			if n.Process().Alive() {
				if g, err = n.Client.GetGroup(ctx, name); err == nil && !done(g) {
					err = fmt.Errorf("the group is %v", g)
				}
				break
			}
		}
		return err
	}))
	return g
}

// stable reports whether a group has so many members, each with a partition.
func stable(g *group, members int) bool {
	owners := map[string]bool{}
	for _, p := range g.Partitions {
		owners[p.Member] = true
	}
	return g.Group.State == "Stable" && len(g.Members) == members && len(owners) == members && !owners[""]
}

// caughtUp reports whether a group has committed the end of each of its partitions.
func caughtUp(g *group) bool {
	for _, p := range g.Partitions {
		if p.CommittedOffset == nil || p.Lag == nil || *p.Lag > 0 {
			return false
		}
	}
	return len(g.Partitions) > 0
}

// fill writes one record with the value to each of a topic's first partitions.
func (c *cluster) fill(topic string, partitions int32, value string) {
	producer := c.franz(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p := range partitions {
		record := &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)}
		check(c.t, producer.ProduceSync(c.context(), record).FirstErr())
	}
}

// expect polls a member until it has count records, which must all have the value, and commits them.
func (c *cluster) expect(member *kgo.Client, count int, value string) {
	c.t.Helper()
	for ctx := c.context(); count > 0; {
		fetches := member.PollFetches(ctx)
		check(c.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if count--; string(r.Value) != value || count < 0 {
				c.t.Fatalf("got %q from partition %d, and expected %d more of %q", r.Value, r.Partition, count+1, value)
			}
		}
	}
	check(c.t, member.CommitUncommittedOffsets(c.context()))
}

func TestIntegrationFranzGoGroups(t *testing.T) {
	shared := start(t, false)
	for name, balancer := range map[string]kgo.GroupBalancer{"eager": kgo.RangeBalancer(),
		"cooperative": kgo.CooperativeStickyBalancer(), "static": kgo.CooperativeStickyBalancer()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cluster{shared.Cluster, t, shared.brokers}
			join := func(instance string, members int) (*kgo.Client, int32) {
				options := []kgo.Opt{kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.Balancers(balancer)}
				if name == "static" {
					options = append(options, kgo.InstanceID(instance))
				}
				return c.franz(options...), c.awaitGroup(name, func(g *group) bool { return stable(g, members) }).Group.Generation
			}
			c.createTopic(name, 4)
			c.fill(name, 4, "alone")
			a, _ := join("a", 1)
			c.expect(a, 4, "alone")

			b, generation := join("b", 2)
			c.fill(name, 4, "shared")
			c.expect(a, 2, "shared")
			c.expect(b, 2, "shared")

			if b.Close(); name != "static" {
				c.awaitGroup(name, func(g *group) bool { return stable(g, 1) })
				c.fill(name, 4, "left")
				c.expect(a, 4, "left")
				return
			}
			c.fill(name, 4, "restarted")
			b, _ = join("b", 2)
			c.expect(a, 2, "restarted")
			c.expect(b, 2, "restarted")
			if g := c.awaitGroup(name, caughtUp); g.Group.Generation != generation {
				t.Errorf("the restart of a static member caused a rebalance: %v", g)
			}
		})
	}
}

// saramaHandler passes on the values of messages, and marks them for the next commit.
type saramaHandler chan string

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		session.MarkMessage(m, "")
		h <- string(m.Value)
	}
	return nil
}

// checkSaramaGroup consumes with two members, one after the other.
func (c *cluster) checkSaramaGroup() {
	c.createTopic("grouped", 2)
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	for _, value := range []string{"first", "second"} {
		c.fill("grouped", 2, value)
		member, values := must(sarama.NewConsumerGroup(c.brokers, "g", config)), make(saramaHandler, 4)
		ctx, stop := context.WithCancel(c.context())
		ended := make(chan error, 1)
		go func() { ended <- member.Consume(ctx, []string{"grouped"}, values) }()
		c.awaitGroup("g", func(g *group) bool { return stable(g, 1) && caughtUp(g) })
		stop()
		check(c.t, errors.Join(<-ended, member.Close()))
		if len(values) != 2 || <-values != value || <-values != value {
			c.t.Errorf("the member did not get exactly the two messages %q", value)
		}
	}
}

// quickly bounds the time in which a client must report a missing feature. Clients wait for a minute or
// forever if they take the error for a temporary one.
const quickly = 30 * time.Second

func TestIntegrationFranzGoUnsupportedFeatures(t *testing.T) {
	c := start(t, false)
	c.createTopic("t", 1)
	c.fill("t", 1, "v")
	ctx, cancel := context.WithTimeout(t.Context(), quickly)
	defer cancel()
	_, _, err := c.franz(kgo.TransactionalID("t")).ProducerID(ctx)
	if !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		t.Errorf("a transactional producer got %v", err)
	}
}
