package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func bufferedBench(t *testing.T, settings model.SubscriptionSettings) *bench {
	settings.MinBackoff, settings.MaxBackoff = time.Millisecond, time.Millisecond
	b := sharedBench(t, 1, settings)
	def, _ := b.Cat.SubscriptionByID(b.nextID)
	def.Changed = 1
	return b
}

// bufferedPull offers the offsets below end, all of one key, for a minute.
func (b *bench) bufferedPull(m model.MemberID, stream uint64, end model.Offset) *call.Delivered {
	b.Helper()
	b.Advance(time.Millisecond)
	sequence := uint64(b.Mono)
	b.grant(m, sequence)
	req := b.detachedRead(sequence, 0, end)
	req.Member, req.Buffered = m, call.Buffered{On: true, Stream: stream}
	return must[*call.Delivered](b, req)
}

func (b *bench) ackNamed(d *call.Delivered, offsets ...model.Offset) *call.Acked {
	b.Helper()
	return must[*call.Acked](b, &call.AckCursors{Target: target(), Member: "anyone", Generation: d.Generation,
		Offsets: at(0, offsets...), Deliveries: slices.Repeat([]uint64{d.Delivery}, len(offsets))})
}

func TestBufferedKeyStaysWithItsHolderAfterANack(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	first := b.bufferedPull("a", 1, 3)
	b.giveBack("anyone", first, 0, 0)
	b.restartFromSnapshot()
	b.wantSnapshotVersion(compat.V6)
	b.wantGave(b.bufferedPull("b", 0, 4))
	again := b.bufferedPull("a", 1, 4)
	b.wantGave(again, got{0, 2})
	b.ackNamed(again, 0)
	b.ackNamed(first, 1)
	b.wantGave(b.bufferedPull("b", 0, 4))
	b.keepAlive(61 * time.Second) // the lease of offset 2 expires, and uses no attempt
	b.wantGave(b.bufferedPull("b", 0, 4), got{1, 1}, got{2, 1}, got{3, 1})
}

func TestSkippingAHungMessageFreesItsBufferedKey(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	b.bufferedPull("a", 1, 3)
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), Discard: true})
	b.wantGave(b.bufferedPull("b", 0, 3), got{1, 1}, got{2, 1})
}

func TestBufferedMemberKeepsItsLeasesThroughAReconnect(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true, MaxInFlightMember: 3})
	first := b.bufferedPull("a", 1, 2)
	b.keepAlive(30 * time.Second)
	b.restartFromSnapshot()
	b.keepAlive(20 * time.Second)
	if room := b.grant("a", uint64(b.Mono)).Room; room != 1 {
		t.Errorf("the member has room for %d messages; want 1", room)
	}
	b.wantGave(b.bufferedPull("a", 2, 3))
	b.restartFromSnapshot()
	b.wantGave(b.bufferedPull("a", 2, 3))
	b.ackNamed(first, 0, 1)
	last := b.bufferedPull("a", 2, 3)
	b.wantGave(last, got{2, 1})
	b.ackNamed(last, 2)
	b.keepAlive(11 * time.Second)
	b.wantSnapshotVersion(compat.V1) // the member has gone
}

func TestExactlyOnceTellsARetryFromAStaleAckAfterAFailover(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{ExactlyOnce: model.On})
	first := b.bufferedPull("a", 0, 3)
	b.ackNamed(first, 1)
	b.keepAlive(61 * time.Second)
	second := b.bufferedPull("b", 0, 3)
	b.wantGave(second, got{0, 2}, got{2, 2})
	b.ackNamed(second, 0)
	b.restartFromSnapshot()
	refused := b.ackNamed(first, 0, 1, 2).Refused
	if len(refused) != 2 || refused[0].Offset != 0 || refused[1].Offset != 2 {
		t.Errorf("refused %+v; want offsets 0 and 2", refused)
	}
	extended := must[*call.Acked](b, &call.ExtendLeases{Target: target(), Member: "anyone", Generation: first.Generation,
		Offsets: at(0, 0, 1, 2), Deliveries: slices.Repeat([]uint64{first.Delivery}, 3)})
	if !slices.Equal(extended.Refused, refused) {
		t.Errorf("refused the extensions %+v; want those of the expired leases", extended.Refused)
	}
	if acked := b.ackNamed(second, 0, 2); len(acked.Refused) > 0 || acked.Results[0].Cursor != 3 {
		t.Errorf("got %+v; want cursor 3", acked)
	}
	_ = b.fails(b.detachedRead(1, 3, 4), model.FailedPrecondition, "")
	_ = b.fails(&call.AckCursors{Target: target(), Member: "a", Offsets: at(0, 0)}, model.FailedPrecondition, "")
}

func TestOnePerKeyWaitsForTheAckThroughAFailover(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	pull := func(sequence uint64) *call.Delivered {
		b.grant("a", sequence)
		req := b.detachedRead(sequence, 0, 3)
		req.Member, req.Buffered = "a", call.Buffered{On: true, OnePerKey: true}
		return must[*call.Delivered](b, req)
	}
	first := pull(1)
	b.wantGave(first, got{0, 1})
	b.restartFromSnapshot()
	b.wantGave(pull(2))
	b.ackNamed(first, 0)
	b.wantGave(pull(3), got{1, 1})
}

func TestSeekWaitsWhileBufferedMessagesAreSettled(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true, AckDeadline: 10 * time.Second})
		first := b.bufferedPull("a", 1, 3)
		must[*call.Moved](b, &call.MoveCursors{Target: target(), To: at(0, 3)})
		wantBlocked := func(want bool) {
			t.Helper()
			if room := b.grant("b", 0).Room; (room == 0) != want {
				t.Fatalf("hangs is %v: another member has room for %d messages", hangs, room)
			}
		}
		for offset := range model.Offset(2) {
			b.keepAlive(8 * time.Second)
			wantBlocked(true)
			b.ackNamed(first, offset)
		}
		wantBlocked(true)
		if hangs {
			b.keepAlive(11 * time.Second)
		} else {
			b.giveBack("anyone", first, 0, 2)
		}
		wantBlocked(false)
	}
}

// A gateway of 0.7.0 whose catalog lags does not state the consumer, and sends a stream without a sequence instead.
func TestAShareConsumerKeepsItsSessionInEitherFormOfPull(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{})
	b.grant("a", 0)
	for i, form := range []struct {
		consumer call.Consumer
		stream   uint64
		snapshot compat.Version
	}{{call.ConsumerNative, 1, compat.V6}, {call.ConsumerShare, 0, compat.V7}} {
		offset := model.Offset(i)
		req := b.detachedRead(0, offset, offset+1)
		req.Consumer, req.Buffered = form.consumer, call.Buffered{On: true, Stream: form.stream}
		b.wantGave(must[*call.Delivered](b, req), got{offset, 1})
		b.restartFromSnapshot()
		b.wantSnapshotVersion(form.snapshot)

		b.keepAlive(2 * model.DefaultSessionTimeout)
		if members := b.view().Members; len(members) != 1 || members[0].Leased != uint64(i+1) {
			t.Fatalf("after pull %d the members are %+v; want one with %d leases", i, members, i+1)
		}
	}
}

func TestFailoversDoNotRestartAShareConsumersLock(t *testing.T) {
	const lock, step = 30 * time.Second, 10 * time.Second
	for _, renews := range []bool{false, true} {
		b := bufferedBench(t, model.SubscriptionSettings{AckDeadline: lock})
		b.grant("a", 0)
		req := b.detachedRead(0, 0, 1)
		req.Detached.Lease = lock
		req.Consumer = call.ConsumerShare
		d := must[*call.Delivered](b, req)
		if renews {
			b.keepAlive(2 * step)
			b.extendBy(d, lock)
		}
		for range lock / step {
			b.failover()
			b.keepAlive(step)
			b.wantRedeliveries(0)
		}
		b.keepAlive(model.DefaultMaxSkew)
		b.wantRedeliveries(1)
	}
}

func TestAShareConsumerLeavesKeysToTheOtherMembers(t *testing.T) {
	const keys = 12
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	members := []model.MemberID{"a", "b", "c"}
	for _, m := range members {
		b.grant(m, 0)
	}
	for _, m := range members {
		req := b.detachedRead(0, 0, 2*keys)
		req.Member = m
		req.Consumer, req.Buffered = call.ConsumerShare, call.Buffered{On: true, OnePerKey: true}
		for i := range req.Keys {
			req.Keys[i] = keyHash(string(rune('a' + i%keys)))
		}
		var leased model.Offset
		for _, r := range must[*call.Delivered](b, req).Ranges {
			leased += r.To - r.From
		}
		if leased == 0 || leased > keys/3 {
			t.Errorf("member %s has %d of %d keys", m, leased, keys)
		}
	}
}
