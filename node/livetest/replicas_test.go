package livetest_test

import (
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestOnlyATestClusterLowersTheDefaultReplicas(t *testing.T) {
	for _, isTestCluster := range []bool{true, false} {
		cluster := livetest.StartWith(t, 1, livetest.Options{Configure: func(cfg *live.Config) {
			cfg.AllowSingleReplica = cfg.AllowSingleReplica && isTestCluster
		}})
		c, err := client.New(client.Config{Addresses: cluster.Addresses()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		for range 2 {
			if _, err := c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "t"}); (err == nil) != isTestCluster {
				t.Errorf("without a count, on a test cluster (%v): %v", isTestCluster, err)
			}
		}
		if _, err := c.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: "u", Replicas: 3}); err == nil {
			t.Error("one node holds three replicas")
		}
	}
}
