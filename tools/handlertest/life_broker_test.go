//go:build integration

package handlertest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
	"github.com/tapedeck/tapedeck/tools/handlertest/life"
)

const (
	// A restarted node is down for nodeDowntime, and the next one stops nodeInterval after it has caught up.
	nodeDowntime = 2 * time.Second
	nodeInterval = 10 * time.Second
	// firstWithShareGroups is a cluster version. Older ones also let Google's libraries break the order.
	firstWithShareGroups = 6
)

// broker is the system that a table measures: three nodes of Tapedeck or of Apache Kafka.
type broker interface {
	newTable() *life.Table
	canRun(cellPlan) bool
	keepsOrder() bool
	// prepare creates a cell's topic and subscription, sets its publish, and returns the addresses for its workers.
	prepare(*cell) (servers []string)
	setPaused(c *cell, isPaused bool)
	isDrained(*cell) bool
	// markDead sets IsDead of the history's messages.
	markDead(c *cell, h *life.History, isDrained bool)
	restartNodes(context.Context) error
}

// startBroker starts a system. Its logs end up in a directory.
func startBroker(t *testing.T, system, logs string) broker {
	stage := harness.New(system, t.TempDir(), uint64(*firstSeed))
	t.Cleanup(func() {
		stage.Close()
		for _, log := range must(filepath.Glob(filepath.Join(stage.Dir, "*.log")))(t) {
			check(t, os.WriteFile(filepath.Join(logs, filepath.Base(log)), must(os.ReadFile(log))(t), 0o644))
		}
	})
	if system == "kafka" {
		return startKafka(t, stage)
	}
	return startTapedeck(t, stage)
}

// restartInTurn restarts each node gracefully, and waits until the cluster is whole again.
func restartInTurn[S harness.Server](ctx context.Context, nodes []S, awaitWhole func() error) error {
	for _, n := range nodes {
		if err := harness.GracefulStop.Inject(ctx, n, sleepFor(nodeDowntime)); err != nil {
			return err
		}
		if err := awaitWhole(); err != nil {
			return err
		}
		time.Sleep(nodeInterval)
	}
	return nil
}

type tapedeckBroker struct {
	site
	kafkaListeners []string
	version        uint32
}

func startTapedeck(t *testing.T, stage *harness.Stage) broker {
	b := &tapedeckBroker{kafkaListeners: must(ports.Reserve(3))(t)}
	b.cluster = must(stage.NewCluster(3, "--pubsub"))(t)
	for i, n := range b.cluster.Nodes {
		n.Flags = []string{"--kafka-listen", b.kafkaListeners[i]}
	}
	check(t, b.cluster.Start(t.Context()))
	b.admin = must(client.New(client.Config{Addresses: b.cluster.Addresses()}))(t)
	t.Cleanup(b.admin.Close)
	b.version = must(b.admin.GetCluster(t.Context()))(t).GetClusterVersion()
	return b
}

func (b *tapedeckBroker) newTable() *life.Table {
	return &life.Table{
		System:        filepath.Base(b.cluster.Bin),
		MayBreakOrder: b.version < firstWithShareGroups,
		Cells:         map[string]life.Cell{},
	}
}

func (b *tapedeckBroker) canRun(p cellPlan) bool {
	return p.client.protocol != shareGroups || b.version >= firstWithShareGroups
}

func (b *tapedeckBroker) keepsOrder() bool { return true }

func (b *tapedeckBroker) prepare(c *cell) (servers []string) {
	own := b.site
	own.isPubsub = c.client.protocol == pubsubAPI
	c.run = &run{site: &own}
	c.createTopic(c.topic+".dead", 1)
	c.createTopic(c.topic, lifePartitions)
	producer := must(b.admin.NewProducer(c.t.Context(), c.topic))(c.t)
	c.t.Cleanup(func() { check(c.t, producer.Close(context.Background())) })
	c.publish = func(key, payload string) error {
		_, err := producer.Publish(c.t.Context(), &client.Message{Key: []byte(key), Payload: []byte(payload)})
		return err
	}

	if c.isPubsub {
		c.balancer = startBalancer(c.t, b.cluster.Addresses(), 0)
		c.createWithPubsubField(fmt.Sprintf(`"deadLetterPolicy": {"deadLetterTopic": "projects/_/topics/%s.dead",
			"maxDeliveryAttempts": %d}`, c.topic, life.Attempts))
		return []string{c.balancer.Addr().String()}
	}
	s := keyOrdered()
	s.Topic = c.topic
	s.Name = "work"
	s.MaxDeliveryAttempts = life.Attempts
	s.DeadLetterTopic = c.topic + ".dead"
	servers = b.cluster.Addresses()
	if c.client.protocol == shareGroups {
		// The group is named like the topic, and has Kafka's defaults.
		defaults := model.ShareSettings{}.Settings(c.topic)
		s.Name = c.topic
		s.AckDeadline = durationpb.New(defaults.AckDeadline)
		s.MinBackoff = durationpb.New(defaults.MinBackoff)
		s.MaxBackoff = durationpb.New(defaults.MaxBackoff)
		servers = b.kafkaListeners
	}
	must(b.admin.CreateSubscription(c.t.Context(), s))(c.t)
	return servers
}

func (b *tapedeckBroker) subscriptionOf(c *cell) string {
	if c.client.protocol == shareGroups {
		return c.topic + "/" + c.topic
	}
	return c.subscription()
}

func (b *tapedeckBroker) setPaused(c *cell, isPaused bool) {
	ctx, ref := c.t.Context(), b.subscriptionOf(c)
	if isPaused {
		must(b.admin.PauseSubscription(ctx, &tapedeckv1.PauseSubscriptionRequest{Subscription: ref}))(c.t)
	} else {
		must(b.admin.ResumeSubscription(ctx, &tapedeckv1.ResumeSubscriptionRequest{Subscription: ref}))(c.t)
	}
}

func (b *tapedeckBroker) isDrained(c *cell) bool {
	return hasNoLag(b.admin.GetSubscription(c.t.Context(),
		&tapedeckv1.GetSubscriptionRequest{Subscription: b.subscriptionOf(c)}))
}

func (b *tapedeckBroker) markDead(c *cell, h *life.History, _ bool) {
	letters := c.readLog(c.topic + ".dead")
	for i, m := range h.Messages {
		h.Messages[i].IsDead = slices.ContainsFunc(letters, func(l *client.Message) bool {
			return string(l.Payload) == m.Payload
		})
	}
}

func (b *tapedeckBroker) restartNodes(ctx context.Context) error {
	return restartInTurn(ctx, b.cluster.Nodes, func() error { return b.cluster.CLI().RunAll(ctx, "cluster wait") })
}
