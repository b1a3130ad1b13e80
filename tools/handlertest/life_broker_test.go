//go:build integration

package handlertest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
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
	isDrained(*cell) bool
	// markDead sets IsDead of the history's messages.
	markDead(c *cell, h *life.History, isDrained bool)
	restartNodes(context.Context) error
}

// startBroker starts a system. Its logs end up in a directory.
func startBroker(t *testing.T, system, logs string) broker {
	stage := harness.New(system, t.TempDir(), *firstSeed)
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
	*site
	version uint32
}

func startTapedeck(t *testing.T, stage *harness.Stage) broker {
	s := startSiteOn(t, stage, siteConfig{hasKafka: true})
	return &tapedeckBroker{s, must(s.admin.GetCluster(t.Context()))(t).GetClusterVersion()}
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
	c.site = b.site
	wanted := setup{partitions: lifePartitions, attempts: life.Attempts}
	switch c.client.protocol {
	case nativeAPI:
		servers = b.cluster.Addresses()
	case pubsubAPI:
		c.balancer = startBalancer(c.t, b.cluster.Addresses(), 0)
		servers = []string{c.pubsubAddress()}
	case shareGroups:
		servers = b.brokers
		// The group is named like the topic, and has Kafka's defaults.
		c.id = c.topic.name
		defaults := model.ShareSettings{}.Settings(c.id)
		wanted.adjust = func(r *tapedeckv1.CreateSubscriptionRequest) {
			r.AckDeadline = durationpb.New(defaults.AckDeadline)
			r.MinBackoff = durationpb.New(defaults.MinBackoff)
			r.MaxBackoff = durationpb.New(defaults.MaxBackoff)
		}
	}
	c.create(wanted)
	c.publish = func(key, payload string) error {
		_, err := c.producers[0].Publish(c.t.Context(), &client.Message{Key: []byte(key), Payload: []byte(payload)})
		return err
	}
	return servers
}

func (b *tapedeckBroker) isDrained(c *cell) bool { return c.isAcked() }

func (b *tapedeckBroker) markDead(c *cell, h *life.History, _ bool) {
	for _, number := range c.deadLetters() {
		h.Messages[number].IsDead = true
	}
}

func (b *tapedeckBroker) restartNodes(ctx context.Context) error {
	return restartInTurn(ctx, b.cluster.Nodes, func() error { return b.cluster.CLI().RunAll(ctx, "cluster wait") })
}
