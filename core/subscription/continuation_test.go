package subscription

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func continuingBench(t *testing.T, partitions int) *bench {
	b := newBench(t, partitions)
	return b
}

func (b *bench) wantContinuations(d *call.Delivered, want ...call.Continuation) {
	b.Helper()
	if !slices.Equal(d.Continuations, want) {
		b.Fatalf("the delivery continues %+v; want %+v", d.Continuations, want)
	}
}

func TestADeliveryContinuesTheUnackedMessagesBeforeIt(t *testing.T) {
	b := continuingBench(t, 1)
	first := b.pull("a", 1, 3)
	g := first.Generation
	b.wantContinuations(first, call.Continuation{Fence: g})
	b.wantContinuations(b.pull("a", 2, 3), call.Continuation{Fence: g, After: 3})

	must[*call.Acked](b, &call.AckCursors{Target: target(), Member: "a", Generation: g,
		Offsets: []call.PartitionOffset{{Offset: 4}, {Offset: 5}}})
	b.wantContinuations(b.pull("a", 3, 3), call.Continuation{Fence: g, After: 4})
	b.wantContinuations(b.pull("a", 3, 3), call.Continuation{Fence: g, After: 4})

	b.acked("a", g, 0, 9, 9)
	b.wantContinuations(b.pull("a", 4, 3), call.Continuation{Fence: g})

	seeked := b.seek(0, 1)
	b.wantContinuations(b.pull("a", 5, 3), call.Continuation{Fence: seeked})
}

func TestAnEmptyDeliveryNamesThePartitionsThatItsPullConfirmed(t *testing.T) {
	b := continuingBench(t, 1)
	g := b.pull("a", 1, 3).Generation
	b.grant("a", 2)
	b.wantContinuations(b.deliver("a", g, 2), call.Continuation{Fence: g, After: 3})
	b.grant("a", 3)
	b.wantContinuations(b.deliver("a", g, 3))
}

func TestADeliveryNamesTheLastNackAlsoAfterAFailover(t *testing.T) {
	b := continuingBench(t, 1)
	g := b.pull("a", 1, 3).Generation
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Sequence: 77,
		Offsets: []call.PartitionOffset{{Offset: 1}}, Delay: call.AtOnce})
	b.wantContinuations(b.pull("a", 2, 3), call.Continuation{Fence: g, After: 1, Nack: 77})
	b.failover()
	b.wantContinuations(b.pull("a", 3, 3), call.Continuation{Fence: g, Nack: 77})
}

// The survivor may have missed acks. Under the same fence, the member would drop those messages as repetitions.
func TestARecoveryFencesOrderedPartitions(t *testing.T) {
	b := continuingBench(t, 2)
	before := b.pull("a", 1, 3).Generation
	if err := Recover(b.machine(), b.Host, nil, 1); err != nil {
		t.Fatal(err)
	}
	for p := range model.Partition(2) {
		b.fenced("a", before, p, 1)
	}
}
