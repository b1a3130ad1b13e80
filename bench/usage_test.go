package bench

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestClusterInOneProcess(t *testing.T) {
	cluster := livetest.Start(t, 3)
	c, err := client.New(client.Config{Addresses: cluster.Addresses()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	_, err = Consume(ctx, c, Consumption{Load: Load{Topic: "t", MessageBytes: 64, Rounds: 1, Duration: time.Second}}, nil)
	if err == nil || !strings.Contains(err.Error(), "is empty") {
		t.Errorf("consuming an empty topic: %v", err)
	}

	all, err := MetricsMeter(c)(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, _, process, _ := look(t.Context(), nil); all.CPU > process {
		t.Errorf("the nodes used %.2f core-seconds, but their process only %.2f", all.CPU, process)
	}
}
