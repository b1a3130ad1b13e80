package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
)

func (b *bench) grantSince(base call.GrantID, sequence uint64) *call.Granted {
	b.Helper()
	return must[*call.Granted](b, &call.Grant{Target: target(), Member: "a", PullSequence: sequence,
		Incremental: call.Incremental{On: true, Base: base}})
}

func (b *bench) wantComplete(why string, g *call.Granted, partitions int) {
	b.Helper()
	if g.Idle == nil || g.Idle.Base != 0 || len(g.Idle.Idle)+len(g.Idle.Busy) != partitions {
		b.Fatalf("%s, the grant is not complete: %+v", why, g.Idle)
	}
}

func TestAnIncrementalGrantListsOnlyChangedPartitions(t *testing.T) {
	b := newBench(t, 100)
	g := b.grantSince(0, 1)
	b.wantComplete("at first", g, 100)
	b.deliver("a", g.Generation, 1, span(5, 0, 3))

	g = b.grantSince(g.Idle.ID, 2)
	b.wantRanges(g.Ranges, span(5, 3, 0))
	if len(g.Idle.Idle) != 0 || len(g.Idle.Busy) != 1 {
		t.Fatalf("with messages of one partition out, the grant has %+v", g.Idle)
	}
	b.acked("a", g.Generation, 5, 3, 3)

	g = b.grantSince(g.Idle.ID, 2)
	b.wantRanges(g.Idle.Idle, span(5, 3, 0))
	base := g.Idle.ID
	if g = b.grantSince(base, 2); len(g.Ranges)+len(g.Idle.Idle)+len(g.Idle.Busy) != 0 || g.Idle.Base != base {
		t.Fatalf("without a change, the grant has %v and %+v", g.Ranges, g.Idle)
	}

	g = b.grantSince(base, 2)
	b.wantComplete("after a lost response", g, 100)
	b.seek(7, 0)
	g = b.grantSince(g.Idle.ID, 1)
	b.wantComplete("after a seek", g, 100)
	b.failover()
	b.wantComplete("after a failover", b.grantSince(g.Idle.ID, 1), 100)
}

func TestTheWatchOfAnIncrementalGrantEndsOnlyForARedelivery(t *testing.T) {
	b := newBench(t, 100)
	g := b.grantSince(0, 1)
	d := b.deliver("a", g.Generation, 1, span(5, 0, 1))
	g = b.grantSince(g.Idle.ID, 2)
	watch := []group.Ref{b.Call(&call.WatchGrant{Target: target(), Member: "a", Generation: g.Generation,
		Ranges: g.Ranges, Idle: g.Idle.ID, Wait: time.Second})}
	b.Advance(100 * time.Millisecond)
	b.wantAdmitted(watch, 0)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation,
		Offsets: []call.PartitionOffset{{Partition: 5}}, Delay: 100 * time.Millisecond})
	b.Advance(100 * time.Millisecond)
	b.wantAdmitted(watch, 1)
}
