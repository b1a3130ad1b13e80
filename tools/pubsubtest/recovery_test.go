//go:build integration

package pubsubtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	processes "github.com/tapedeck/tapedeck/internal/testkit/harness"
)

const (
	// pauseVariable makes a scenario wait after its first batch, until the subscription "audit" gets a message.
	pauseVariable = "SCENARIO_PAUSE=true"
	firstBatch    = 30
	nativeDead    = "shop.dead"
	// quietTime is how long the open streams have only the gap to read.
	quietTime = 5 * time.Second
)

// TestIntegrationRecovery loses a quorum during each client's scenario, while its streams are open. The seeks then
// cross the recovery's gap. The dead-letter topic has a partition that stays quiet.
func TestIntegrationRecovery(t *testing.T) {
	t.Parallel()
	for language, scenario := range map[string]string{"python": "scenario.py", "node": "scenario.js",
		"java": "Scenario.java"} {
		t.Run(language, func(t *testing.T) {
			const script = "testdata/run.sh"
			output(t, nil, "sh", script, language, "install")
			runThroughRecovery(t, func(n *node) string {
				return output(t, append(clientEnvironment(t, n), pauseVariable), "sh", script, language, "run", scenario)
			})
		})
	}
	t.Run("go", func(t *testing.T) {
		runThroughRecovery(t, func(n *node) string { return goScenario(t, googleClient(t, n), true) })
	})
}

func runThroughRecovery(t *testing.T, scenario func(*node) string) {
	stage := processes.New(tapedeck, t.TempDir(), rand.Uint64())
	t.Cleanup(stage.Close)
	c, err := stage.NewCluster(3, "--pubsub")
	check(t, err)
	ctx := stepContext(t)
	check(t, c.Start(ctx))
	survivor := &node{address: c.Nodes[0].Address}
	native := nativeClient(t, survivor)

	recovered := make(chan struct{})
	go func() {
		defer close(recovered)
		if err := recoverDuringPause(ctx, c, native); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-recovered })
	checkScenario(t, scenario(survivor))
	awaitAcknowledged(t, native)

	dead, err := native.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: nativeDead})
	check(t, err)
	isQuiet := func(p *tapedeckv1.PartitionInfo) bool { return len(p.GetGaps()) == 1 && p.GetHighWatermark() == 0 }
	if !slices.ContainsFunc(dead.GetPartitions(), isQuiet) {
		t.Errorf("no partition ends before its gap: %v", dead.GetPartitions())
	}
}

func recoverDuringPause(ctx context.Context, c *processes.Cluster, native *client.Client) error {
	hasAckedFirstBatch := func(ctx context.Context) error {
		s, err := native.GetSubscription(ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: nativeBilling})
		var ends uint64
		for _, p := range s.GetPartitions() {
			ends += p.GetHighWatermark()
		}
		if err == nil && (ends != firstBatch || s.GetLag() > 0) {
			return fmt.Errorf("want %d acknowledged messages: %v", firstBatch, s.GetPartitions())
		}
		return err
	}
	if err := c.Await(ctx, stepTimeout, hasAckedFirstBatch); err != nil {
		return err
	}
	if err := c.CLI().RunAll(ctx, "topic update "+nativeDead+" --partitions 8 --force", "cluster wait"); err != nil {
		return err
	}
	if err := c.Recover(ctx, c.Nodes[0]); err != nil {
		return err
	}
	processes.Sleep(ctx, quietTime)
	if err := hasAckedFirstBatch(ctx); err != nil {
		return err
	}
	_, err := processes.NewCLI(c.Bin, c.Nodes[0]).Run(ctx, "pub "+nativeDead, "resume\n")
	return err
}
