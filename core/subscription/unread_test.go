package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// isUnread extends a delivery's unread leases by a minute, and reports whether it has any.
func (b *bench) isUnread(d *call.Delivered) bool {
	b.Helper()
	req := &call.ExtendUnreadLeases{Target: target(), Deliveries: []uint64{d.Delivery}, Extension: time.Minute}
	return slices.Contains(must[*call.UnreadExtended](b, req).Deliveries, d.Delivery)
}

func TestUnreadMessagesStayLeasedAndReadOnesExpire(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{})
	first := b.bufferedPull("a", 1, 2)
	must[*call.Acked](b, &call.ExtendLeases{Target: target(), Member: "anyone", Generation: first.Generation,
		Offsets: at(0, 0), Deliveries: []uint64{first.Delivery}, Extension: 10 * time.Second})
	for range 3 {
		b.keepAlive(40 * time.Second)
		if !b.isUnread(first) {
			t.Fatal("the delivery has no unread message")
		}
	}
	second := b.bufferedPull("b", 0, 2)
	b.wantGave(second, got{0, 2})
	b.ackNamed(first, 1)
	if b.isUnread(first) || !b.isUnread(second) {
		t.Error("want only the second delivery to be unread")
	}
}

func TestUnreadMessagesExpireAfterAnHour(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	first := b.bufferedPull("a", 1, 1)
	start := b.Mono
	for b.isUnread(first) && b.Mono.Sub(start) < 2*lease.MaxUnreadTime {
		b.keepAlive(50 * time.Second)
	}
	if held := b.Mono.Sub(start); held < lease.MaxUnreadTime || held > lease.MaxUnreadTime+time.Minute {
		t.Errorf("the message was unread for %v; want %v", held, lease.MaxUnreadTime)
	}
	b.keepAlive(time.Minute)
	b.wantGave(b.bufferedPull("b", 0, 1), got{0, 2})
}

func TestAReturningLeaderDoesNotTakeANewLeaseForRead(t *testing.T) {
	b := bufferedBench(t, model.SubscriptionSettings{KeyOrdered: true})
	first := b.bufferedPull("a", 1, 1)
	must[*call.Acked](b, &call.ExtendLeases{Target: target(), Member: "anyone", Generation: first.Generation,
		Offsets: at(0, 0), Deliveries: []uint64{first.Delivery}, Extension: 10 * time.Second})
	b.failover()
	b.giveBack("anyone", first, 0, 0)
	second := b.bufferedPull("b", 1, 1)
	b.wantGave(second, got{0, 2})
	b.failover()
	if !b.isUnread(second) {
		t.Error("the extension of the first delivery counts for the second")
	}
}
