package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group/grouptest"
	"github.com/tapedeck/tapedeck/core/model"
)

// testStream is a Pub/Sub stream with a deadline of a minute.
type testStream struct {
	*bench
	member     model.MemberID
	stated     call.Consumer // from cluster version 7
	limit      uint32        // the client's own, of messages
	opened     uint64        // 0: the next pull opens a stream
	sequence   uint64        // of the latest pull
	unextended []uint64
}

// take offers what the grant allows below end.
func (s *testStream) take(end model.Offset) *call.Delivered {
	s.Helper()
	s.Advance(5 * time.Millisecond)
	s.sequence++
	if s.opened == 0 {
		s.opened = uint64(s.Mono)
		s.sequence = s.opened
	}
	granted := must[*call.Granted](s.bench, &call.Grant{Target: target(), Member: s.member, PullSequence: s.sequence,
		MaxInFlight: s.limit, Detached: &call.Detached{Lease: time.Minute}})
	i := slices.IndexFunc(granted.Ranges, func(r call.Range) bool { return r.From < end })
	if i < 0 {
		return &call.Delivered{}
	}
	req := s.detachedRead(s.sequence, granted.Ranges[i].From, end)
	req.Member = s.member
	req.Buffered = call.Buffered{On: true, Stream: s.opened}
	req.MaxInFlight = s.limit
	req.Consumer = s.stated
	delivered := must[*call.Delivered](s.bench, req)
	s.unextended = append(s.unextended, delivered.Delivery)
	return delivered
}

func (b *bench) extendNamed(d *call.Delivered, o model.Offset, by time.Duration) {
	b.Helper()
	must[*call.Acked](b, &call.ExtendLeases{Target: target(), Member: "anyone", Generation: d.Generation,
		Offsets: at(0, o), Deliveries: []uint64{d.Delivery}, Extension: by})
}

// live lets time pass while the stream renews its leases.
func (s *testStream) live(d time.Duration) {
	s.Helper()
	for ; d > 0; d -= 2 * time.Second {
		s.keepAlive(2 * time.Second)
		s.unextended = must[*call.UnreadExtended](s.bench, &call.ExtendUnreadLeases{Target: target(), Member: s.member,
			Deliveries: s.unextended, Extension: shortLease}).Deliveries
	}
}

func (b *bench) wantLeased(want ...model.Offset) {
	b.Helper()
	var leased []model.Offset
	for l := range b.machine().state.Subscription(b.nextID).Partition(0).Leases().All() {
		for o := l.From; o < l.To; o++ {
			leased = append(leased, o)
		}
	}
	if !slices.Equal(leased, want) {
		b.Fatalf("%v are leased; want %v", leased, want)
	}
}

func newStream(t *testing.T, settings model.SubscriptionSettings) *testStream {
	settings.AckDeadline = 10 * time.Second
	return &testStream{bench: bufferedBench(t, settings), member: "a"}
}

func TestUnreadMessagesExpireSoonAfterTheirStream(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	first := s.take(1)
	s.take(2) // before the client was seen to extend
	s.extendNamed(first, 0, 30*time.Second)
	s.take(3)
	s.keepAlive(shortLease + time.Second)
	s.wantLeased(0)
	if got := s.attempts(1, 2); !slices.Equal(got, []uint32{1, 1}) {
		t.Errorf("the expiries have used %v attempts", got)
	}
}

func TestANewStreamsLimitCountsOnlyWhatItsClientHasRead(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.limit = 2
	s.extendNamed(s.take(1), 0, time.Minute)
	s.take(2)
	s.live(4 * time.Second)
	s.wantGave(s.take(4))
	s.opened = 0
	s.wantGave(s.take(4), got{2, 1})
	s.wantGave(s.take(4))

	// An extension can arrive after the next stream has begun.
	s = newStream(t, model.SubscriptionSettings{})
	s.limit = 2
	s.extendNamed(s.take(1), 0, time.Minute)
	second := s.take(2)
	s.opened = 0
	s.take(0)
	s.extendNamed(second, 1, time.Second)
	s.wantGave(s.take(4))

	// A client that extends nothing may have read all of them.
	s = newStream(t, model.SubscriptionSettings{})
	s.limit = 2
	s.take(2)
	s.opened = 0
	s.wantGave(s.take(4))
}

func TestAFailoverWithinAPullIsNoNewStream(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.stated = call.ConsumerPubSubStream
	s.limit = 3
	s.extendNamed(s.take(1), 0, time.Minute)
	s.extendNamed(s.take(2), 1, time.Minute)
	s.take(0) // the grant
	s.failover()
	req := s.detachedRead(s.sequence, 2, 3)
	req.Buffered = call.Buffered{On: true, Stream: s.opened}
	req.Consumer = s.stated
	s.wantGave(must[*call.Delivered](s.bench, req), got{2, 1})
	s.wantGave(s.take(5))
}

func TestANewLeaderKnowsThatAClientExtendsOnReceipt(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.stated = call.ConsumerPubSubStream
	first := s.take(1)
	s.extendNamed(first, 0, time.Minute)
	s.extendNamed(s.take(2), 1, time.Minute)
	s.failover()
	s.wantGave(s.take(3), got{2, 1})
	s.keepAlive(shortLease + time.Second)
	s.wantLeased(0, 1)
}

func TestAnExtensionAfterTheAckCounts(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	first := s.take(1)
	s.ackNamed(first, 0)
	_ = s.fails(&call.ExtendLeases{Target: target(), Member: "anyone", Generation: first.Generation,
		Offsets: at(0, 0), Deliveries: []uint64{first.Delivery}, Extension: 10 * time.Second},
		model.FailedPrecondition, model.ReasonFenced)
	s.take(2)
	s.keepAlive(shortLease + time.Second)
	s.wantLeased()
}

func TestSomeLeasesAreNeverShortened(t *testing.T) {
	for name, stage := range map[string]func(*testing.T) *testStream{
		"exactly once": func(t *testing.T) *testStream {
			s := newStream(t, model.SubscriptionSettings{ExactlyOnce: model.On})
			s.extendNamed(s.take(1), 0, time.Minute)
			return s
		},
		"late extension": func(t *testing.T) *testStream {
			s := newStream(t, model.SubscriptionSettings{})
			first := s.take(1)
			s.live(20 * time.Second)
			s.extendNamed(first, 0, time.Minute)
			return s
		},
		"the stream's own change": func(t *testing.T) *testStream {
			s := newStream(t, model.SubscriptionSettings{})
			first := s.take(1)
			must[*call.Acked](s.bench, &call.ExtendLeases{Target: target(), Member: s.member, Generation: first.Generation,
				Offsets: at(0, 0), Deliveries: []uint64{first.Delivery}, Extension: time.Minute})
			return s
		},
		"extension by an earlier leader": func(t *testing.T) *testStream {
			s := newStream(t, model.SubscriptionSettings{})
			s.extendNamed(s.take(1), 0, 2*time.Minute)
			s.failover()
			s.extendNamed(s.take(2), 1, time.Minute)
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := stage(t)
			s.take(2)
			s.keepAlive(55 * time.Second)
			s.wantLeased(0, 1)
		})
	}
}

func TestUnreadMessagesStayLeasedWhileTheClientWorks(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	first := s.take(1)
	s.extendNamed(first, 0, 200*time.Second)
	s.take(2)
	s.live(90 * time.Second)
	s.wantGave(s.take(3)) // its window is closed
	s.failover()
	s.live(90 * time.Second)
	s.wantLeased(0, 1)
	s.ackNamed(first, 0)
	s.live(shortLease + 2*time.Second)
	s.wantLeased()
	s.wantGave(s.take(3), got{1, 2}, got{2, 1})
}

func TestALateAckOfAnEarlierDeliverySaysNothingAboutTheHolder(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.extendNamed(s.take(1), 0, 200*time.Second)
	earlier := s.take(2)
	s.extendNamed(earlier, 1, time.Second)
	s.live(4 * time.Second)
	s.wantGave(s.take(3), got{1, 2}, got{2, 1})
	s.ackNamed(earlier, 1)
	s.live(90 * time.Second)
	s.wantLeased(0, 2)
}

func TestLeasesExpireOnceANewLeaderHasItsCatalog(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.take(1)
	catalog := s.Cat
	s.follower.Cat = grouptest.NewCatalog()
	s.follower.Cat.V = 0
	s.failover()
	s.pass(2 * time.Minute)
	s.wantLeased(0)
	s.Cat = catalog
	s.machine().CatalogChanged(s.Host)
	s.pass(9 * time.Second)
	s.wantLeased(0)
	s.pass(2 * time.Second)
	s.wantLeased()
}

func TestAFrozenClientKeepsUnreadMessagesForAMinute(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.extendNamed(s.take(1), 0, 10*time.Second)
	s.take(2)
	s.live(58 * time.Second)
	s.wantLeased(1)
	s.live(4 * time.Second)
	s.wantLeased()
}

func TestAMessageThatIsLeftToExpireDoes(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.take(1)
	s.live(20 * time.Second)
	s.wantGave(s.take(2), got{1, 1}) // a client that never extends has no window
	s.live(42 * time.Second)
	s.wantLeased(1)

	// This client extends some messages, and works on one all the time.
	s = newStream(t, model.SubscriptionSettings{})
	s.extendNamed(s.take(1), 0, 10*time.Minute)
	s.take(2)
	s.ackNamed(s.take(3), 2)
	s.live(62 * time.Second)
	s.wantLeased(0)
}

func TestTheWindowForgetsADeliveryThatWasNeverSent(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	s.extendNamed(s.take(1), 0, 10*time.Minute)
	unsent := s.take(2)
	must[*call.Acked](s.bench, &call.NackCursors{Target: target(), Member: "anyone", Generation: unsent.Generation,
		Unsent: true, Offsets: at(0, 1), Deliveries: []uint64{unsent.Delivery}})
	s.live(6 * time.Second)
	s.wantGave(s.take(2), got{1, 1})
}

func TestAReturningLeaderDoesNotTakeANewLeaseForExtended(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{KeyOrdered: true})
	first := s.take(1)
	s.extendNamed(first, 0, 10*time.Second)
	s.failover()
	s.giveBack("anyone", first, 0, 0)
	second := s.take(1)
	s.wantGave(second, got{0, 2})
	s.failover()
	s.live(2 * time.Second)
	if !slices.Contains(s.unextended, second.Delivery) {
		t.Error("the extension of the first delivery counts for the second")
	}
}

func TestAClientThatReadsNoneOfItsStreamsGetsNoMoreUntilItIsIdle(t *testing.T) {
	s := newStream(t, model.SubscriptionSettings{})
	running := s.take(1)
	s.extendNamed(running, 0, 10*time.Minute)
	for attempt := range uint32(2) {
		s.wantGave(s.take(2), got{1, attempt + 1})
		s.keepAlive(30 * time.Second)
		s.opened = 0
	}
	s.wantGave(s.take(2))
	s.ackNamed(running, 0)
	s.wantGave(s.take(2), got{1, 3})
}
