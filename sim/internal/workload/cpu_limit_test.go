package workload

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/config"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

var limitedFor = flag.Duration("limited-for", 5*time.Second, "duration of the load in TestCPULimit")

// Three nodes with 2,000 partitions and a quarter of a core each get more messages than they can handle.
func TestCPULimit(t *testing.T) {
	const partitions, interval, timeout = 2000, time.Millisecond, 2 * time.Minute
	o := config.Calm(1)
	o.Nodes, o.Timing = 3, core.Timing{}
	w := world.New(o, world.View{})
	defer w.CloseEngines()
	w.Invariants.AuditEvery = 1 << 14
	r := rackLoss{NewRunner(w), t}
	for _, n := range w.Nodes {
		n.Start()
	}
	r.must(r.NewClient("setup"), &call.Admin{Request: &call.CreateTopic{Name: "t", Partitions: partitions}}, nil)
	w.Run(20*time.Second, nil) // leaders move to their preferred nodes
	terms := w.Terms()
	for _, n := range w.Nodes {
		n.LimitCPU(25)
	}

	topic, _ := w.Nodes[0].Host.Shard().Catalog().Topic("t")
	var latencies []time.Duration
	sent, failed := 0, 0
	for end := w.Loop.Now + *limitedFor; w.Loop.Now < end; sent++ {
		p, began := model.Partition(sent%partitions), w.Loop.Now
		group, _ := w.Nodes[0].Host.Shard().Catalog().Group(topic.Partitions[p])
		publish := &call.Publish{Topic: "t", HasPartition: true, Partition: p,
			Messages: []batch.Message{{Payload: []byte("m")}}}
		w.Call(w.Node(group.Replicas[0].Node), "load", publish, timeout, func(result call.ClientResult, err *model.Error) {
			if err != nil || result.(*call.PublishResult).Results[0].Err != nil {
				failed++
			}
			latencies = append(latencies, w.Loop.Now-began)
		})
		w.Run(interval, nil)
	}
	w.Run(timeout, func() bool { return len(latencies) == sent })

	elections, slowest := w.Terms()-terms, slices.Max(latencies)
	t.Logf("%d publishes, %d failed, the slowest took %v; %d elections", sent, failed, slowest, elections)
	if w.Broken != nil || failed > 0 || len(latencies) < sent || elections > 0 {
		t.Errorf("want every publish to succeed, and no election; violation: %v", w.Broken)
	}
	if slowest < time.Second {
		t.Error("the limit did not make the nodes late")
	}
}
