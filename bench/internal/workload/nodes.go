package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// The code in nodes*.go starts the Tapedeck cluster of a benchmark driver, and reads its counters and profiles.
// The drivers for the Go client and for franz-go share it, so both measure the same nodes.

// NodesConfig describes a cluster.
type NodesConfig struct {
	Binary, Dir string
	Secured     bool // with TLS, tokens and permissions
	Kafka       bool // with Kafka listeners
}

// Nodes is a running cluster. Close stops it.
type Nodes struct {
	*harness.Stage
	Cluster *harness.Cluster
	Kafka   []string // addresses of the Kafka listeners
	pprof   []string // addresses of the profiles
	monitor *client.Client
}

// StartNodes starts a cluster and waits until it is ready.
func StartNodes(ctx context.Context, cfg NodesConfig) (*Nodes, error) {
	n := &Nodes{Stage: harness.New(cfg.Binary, cfg.Dir, rand.Uint64())}
	n.Secured = cfg.Secured
	if err := n.start(ctx, cfg.Kafka); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Nodes) start(ctx context.Context, kafka bool) error {
	if err := os.MkdirAll(n.Dir, 0o777); err != nil {
		return err
	}
	addresses, err := ports.Reserve(2 * Replicas)
	if err != nil {
		return err
	}
	if n.Cluster, err = n.NewCluster(Replicas); err != nil {
		return err
	}
	n.pprof = addresses[:Replicas]
	if kafka {
		n.Kafka = addresses[Replicas:]
	}
	for i, node := range n.Cluster.Nodes {
		node.Flags = []string{"--pprof", n.pprof[i], "--push-allow", "loopback"}
		if kafka {
			node.Flags = append(node.Flags, "--kafka-listen", n.Kafka[i])
		}
	}
	if err := n.Cluster.Start(ctx); err != nil {
		return err
	}
	cfg := n.Cluster.Security.LoadConfig(n.Cluster.Addresses()...)
	cfg.CallTimeout = time.Minute // a busy node with thousands of partitions takes seconds to list its metrics
	if n.monitor, err = client.New(cfg); err != nil {
		return err
	}
	n.Defer(n.monitor.Close)
	return nil
}

// PIDs returns the process IDs of the running nodes.
func (n *Nodes) PIDs() (pids []int) {
	for _, node := range n.Cluster.Nodes {
		if p := node.Process(); p.Alive() {
			pids = append(pids, p.Cmd.Process.Pid)
		}
	}
	return pids
}

// Counters sums the nodes' counters.
func (n *Nodes) Counters(ctx context.Context) (sum Counters, _ error) {
	for _, node := range n.Cluster.Nodes {
		metrics, err := n.monitor.Metrics(ctx, node.Address)
		if err != nil {
			return sum, fmt.Errorf("read the metrics of node %s: %w", node.ID, err)
		}
		allocations, err := sample(metrics, "go_memstats_mallocs_total")
		if err != nil {
			return sum, err
		}
		steps, err := sample(metrics, "tapedeck_shard_steps_total")
		if err != nil {
			return sum, err
		}
		sum.Allocations += allocations
		sum.Steps += steps
	}
	return sum, nil
}

// sample returns the value of a metric that has one series.
func sample(metrics, name string) (float64, error) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			fields := strings.Fields(line)
			return strconv.ParseFloat(fields[len(fields)-1], 64)
		}
	}
	return 0, fmt.Errorf("the node has no metric %s", name)
}
