//go:build integration

package live_test

import (
	"context"
	"net"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/internal/testkit/churn"
)

// maxHeapGrowth is what one load may add to the live heap of a node with 256 MiB, together with its clients.
const maxHeapGrowth = 160 << 20

func (n *costNode) target() *churn.CostTarget {
	denied := n.post(adminToken, "tapedeck.v1.AuthService/CreateToken", `{"principal":"denied"}`)["secret"].(string)
	target := &churn.CostTarget{Address: strings.TrimPrefix(n.URL(), "http://"), Kafka: n.kafka,
		Dial: new(net.Dialer).DialContext, Token: adminToken, DeniedToken: denied, Replicas: 1}
	n.t.Cleanup(target.Close)
	return target
}

func liveHeap() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// checkHeap runs a load, and compares the largest live heap that a collection has found with the one before.
func checkHeap(t *testing.T, load func(ctx context.Context) error) {
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	runtime.GC()
	before := liveHeap()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	done := make(chan error)
	go func() { done <- load(ctx) }()
	var growth int64
	for tick := time.Tick(time.Millisecond); ; {
		select {
		case <-tick:
			growth = max(growth, liveHeap()-before)
		case err := <-done:
			t.Logf("the live heap grew by %d MiB", growth>>20)
			if err != nil || growth > maxHeapGrowth {
				t.Errorf("want at most %d MiB; error: %v", maxHeapGrowth>>20, err)
			}
			return
		}
	}
}

// TestIntegrationRequestCostsOfStoredBatches reads each shape of batch with each kind of reader.
func TestIntegrationRequestCostsOfStoredBatches(t *testing.T) {
	shapes := []churn.CostShape{churn.CostLong}
	if *costScale == 1 {
		shapes = append(shapes, churn.CostMany, churn.CostPlain)
	}
	for _, shape := range shapes {
		t.Run(shape.Name, func(t *testing.T) {
			n := startCostNode(t)
			target := n.target()
			must(0, target.Store(t.Context(), shape.Name, shape.Encode(), 1))
			for _, reader := range target.Readers() {
				t.Run(reader.Name, func(t *testing.T) {
					const reads, maxBatchBytes = 12, 16 << 20
					before := n.Decompressed()
					checkHeap(t, func(ctx context.Context) error { return reader.Read(ctx, shape.Name, reads) })
					// A batch is cached from its second use on, and compaction also reads the chunks that it writes.
					if got := n.Decompressed() - before; got > 4*maxBatchBytes {
						t.Errorf("decompressed %d MiB for one batch", got>>20)
					}
				})
			}
		})
	}
}

// TestIntegrationRequestCostsOfBursts sends the requests that amplify most, many at once.
func TestIntegrationRequestCostsOfBursts(t *testing.T) {
	n := startCostNode(t)
	target := n.target()
	for _, burst := range target.Bursts() {
		t.Run(burst.Name, func(t *testing.T) {
			checkHeap(t, func(ctx context.Context) error { return burst.Send(ctx, burst.Name) })
		})
	}
}
