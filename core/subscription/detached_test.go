package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// detachedBench has leased offsets 0 to 2, all of one key, to member a for a minute.
func detachedBench(t *testing.T) (*bench, *call.Delivered) {
	b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
	b.grant("a", 1)
	return b, must[*call.Delivered](b, b.detachedRead(1, 0, 3))
}

func (b *bench) detachedRead(sequence uint64, from, to model.Offset) *call.Deliver {
	return &call.Deliver{Target: target(), Member: "a", Generation: b.view().Generation, PullSequence: sequence,
		Ranges: []call.Range{span(0, from, to)}, Keys: slices.Repeat([]uint32{keyHash("k")}, int(to-from)),
		Detached: &call.Detached{Lease: time.Minute}}
}

func (b *bench) wantCursorAfterAck(want model.Offset, offsets ...model.Offset) {
	b.Helper()
	if r := b.ackEach("anyone", b.view().Generation, offsets...); r.Err != nil || r.Cursor != want {
		b.Fatalf("ack of %v: cursor %d, %v; want %d", offsets, r.Cursor, r.Err, want)
	}
}

func TestHeldAckSurvivesASnapshotAndDoesNotExpire(t *testing.T) {
	b, d := detachedBench(t)
	b.wantCursorAfterAck(0, 1, 2)
	b.keepAlive(20 * time.Second) // the session ends
	b.extendBy(d, 600*time.Second)
	b.restartFromSnapshot()
	b.keepAlive(500 * time.Second)
	b.wantRedeliveries(0)
	b.wantCursorAfterAck(3, 0)
	b.wantSnapshotVersion(compat.V1)
}

func TestLateAckDoesNotSkipARedeliveryInKeyOrder(t *testing.T) {
	b, _ := detachedBench(t)
	b.keepAlive(61 * time.Second)
	b.restartFromSnapshot()
	b.wantCursorAfterAck(1, 0, 1, 2)
	b.wantGave(b.draw("b", 0, 3, 3, "k"), got{1, 2}, got{2, 2})
	b.wantCursorAfterAck(3, 1, 2)
}

func TestRetentionReleasesHeldAcks(t *testing.T) {
	b, d := detachedBench(t)
	b.wantCursorAfterAck(0, 1, 2)
	must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Generation: d.Generation,
		Skips: []call.Range{span(0, 0, 1)}})
	if cursor := b.view().Partitions[0].Cursor; cursor != 3 {
		t.Errorf("the cursor is %d; want 3", cursor)
	}
}

func TestShorteningADetachedLeaseWritesNoEntry(t *testing.T) {
	b, d := detachedBench(t)
	before := len(b.Log.Entries)
	if b.extendBy(d, 5*time.Second); len(b.Log.Entries) != before {
		t.Error("the change wrote an entry")
	}
	b.keepAlive(5 * time.Second)
	b.wantRedeliveries(1)
}

func TestSupersededDetachedPullLeasesNothing(t *testing.T) {
	b, _ := detachedBench(t)
	b.grant("a", 2)
	b.grant("a", 3)
	_ = b.fails(b.detachedRead(2, 3, 4), model.Unavailable, call.ReasonGrantAnew)
	b.wantGave(must[*call.Delivered](b, b.detachedRead(3, 3, 4)), got{3, 1})
}

func TestDetachedPullIsValidated(t *testing.T) {
	req := &call.Grant{Target: target(), Member: "a", Detached: &call.Detached{Lease: time.Hour}}
	_ = newBench(t, 1).fails(req, model.FailedPrecondition, "")
	_ = sharedBench(t, 1, model.SubscriptionSettings{}).fails(req, model.InvalidArgument, "")
}

func TestAnUnnumberedDetachedPullIsNotOfferedItsMembersKeys(t *testing.T) {
	b, _ := detachedBench(t)
	b.grant("b", 1)
	other := b.detachedRead(1, 3, 5)
	other.Member = "b"
	must[*call.Delivered](b, other) // it gets nothing, and the coordinator learns the keys
	granted := must[*call.Granted](b, &call.Grant{Target: target(), Member: "a", MaxMessages: 1,
		Detached: &call.Detached{Lease: time.Minute}})
	if len(granted.Ranges) != 1 || granted.Ranges[0].From != 5 {
		t.Errorf("granted %+v, want the messages from offset 5", granted.Ranges)
	}
}
