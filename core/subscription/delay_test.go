package subscription

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// inBothModes runs f on a subscription whose member "a" holds offset 0.
func inBothModes(t *testing.T, f func(b *bench, d *call.Delivered)) {
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		t.Run(fmt.Sprint("mode ", mode), func(t *testing.T) {
			b := configured(t, 1, model.SubscriptionSettings{Mode: mode, MinBackoff: 600 * time.Second})
			f(b, b.draw("a", 0, 1, 1))
		})
	}
}

// restartFromSnapshot fails over to a replica whose state comes from a snapshot.
func (b *bench) restartFromSnapshot() {
	b.Helper()
	b.follower.CatchUp()
	if err := b.follower.Machine.Restore(b.machine().Snapshot()); err != nil {
		b.Fatal(err)
	}
	b.follower.WallNow = b.WallNow
	b.failover()
}

func (b *bench) extendBy(d *call.Delivered, by time.Duration) {
	b.Helper()
	r := must[*call.Acked](b, &call.ExtendLeases{Target: target(), Member: "a", Generation: d.Generation,
		Offsets: at(0, 0), Deliveries: []uint64{d.Delivery}, Extension: by})
	if r.Results[0].Err != nil {
		b.Fatal(r.Results[0].Err)
	}
}

func (b *bench) wantRedeliveries(want uint64) {
	b.Helper()
	if n := must[*call.Description](b, &call.Describe{Target: target()}).Cursors[0].Returned; n != want {
		b.Fatalf("%d deliveries ended without an ack; want %d", n, want)
	}
}

func (b *bench) wantSnapshotVersion(want compat.Version) {
	b.Helper()
	if v, err := compat.OfSnapshot(testGroup, b.machine().Snapshot()); err != nil || v != want {
		b.Fatalf("the snapshot needs cluster version %d (%v); want %d", v, err, want)
	}
}

func TestDelaySurvivesFailovers(t *testing.T) {
	for delay, ends := range map[time.Duration]time.Duration{0: 600 * time.Second, time.Hour: time.Hour} {
		inBothModes(t, func(b *bench, d *call.Delivered) {
			b.giveBack("a", d, delay, 0)
			for range 3 {
				b.Advance(ends/3 - time.Second)
				b.Settle()
				b.restartFromSnapshot()
				b.wantGave(b.draw("b", 0, 1, 1))
			}
			b.wantSnapshotVersion(compat.V6) // for the time of the failure
			b.Advance(3 * time.Second)
			b.wantGave(b.draw("b", 0, 1, 1), got{0, 2})
			b.ackEach("b", b.view().Generation, 0)
			b.wantSnapshotVersion(compat.V1)
		})
	}
}

func TestDelaySurvivesAChangeOfMembers(t *testing.T) {
	inBothModes(t, func(b *bench, d *call.Delivered) {
		b.giveBack("a", d, 5*time.Second, 0)
		must[*call.Empty](b, &call.Leave{Target: target(), Member: "a"})
		b.wantGave(b.draw("b", 0, 1, 1))
		b.Advance(5 * time.Second)
		b.wantGave(b.draw("b", 0, 1, 1), got{0, 2})
	})
}

func TestExtensionSurvivesAFailover(t *testing.T) {
	for second, left := range map[time.Duration]time.Duration{
		200 * time.Second: 190 * time.Second,
		0:                 model.DefaultAckDeadline,
	} {
		inBothModes(t, func(b *bench, d *call.Delivered) {
			b.extendBy(d, 600*time.Second)
			b.extendBy(d, second)
			b.keepAlive(10*time.Second, "a")
			b.restartFromSnapshot()
			b.draw("a", 0, 1, 1) // an ordered pull restarts at the cursor
			b.keepAlive(left-time.Second, "a")
			b.wantRedeliveries(0)
			b.keepAlive(time.Second, "a")
			b.wantRedeliveries(1)
		})
	}
}

func TestRoutineExtensionWritesNoEntry(t *testing.T) {
	inBothModes(t, func(b *bench, d *call.Delivered) {
		before := len(b.Log.Entries)
		if b.extendBy(d, 0); len(b.Log.Entries) != before {
			b.Fatal("an extension by the ack deadline wrote an entry")
		}
	})
}
