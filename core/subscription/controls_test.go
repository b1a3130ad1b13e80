package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/breaker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// controlBench is at cluster version 6. Sessions and leases outlast a test, and dead letters are never moved.
func controlBench(t *testing.T, partitions int, s model.SubscriptionSettings) *bench {
	b := newBench(t, partitions)
	b.StepDown()
	s.SessionTimeout, s.AckDeadline, s.MinBackoff = 10*time.Minute, 10*time.Minute, time.Millisecond
	b.settings = s
	b.create()
	b.Lead()
	return b
}

func sharedWithBreaker(attempts uint32) model.SubscriptionSettings {
	return model.SubscriptionSettings{Mode: model.ModeShared, CircuitBreaker: model.On, MaxAttempts: attempts}
}

func (b *bench) described() *call.Description {
	b.Helper()
	return must[*call.Description](b, &call.Describe{Target: target()})
}

func (b *bench) wantBreaker(state call.BreakerState, budget uint32) {
	b.Helper()
	if got := b.described().Health.Breaker; got.State != state || got.BudgetLeft != budget {
		b.Fatalf("the breaker is %+v; want state %d and budget %d", got, state, budget)
	}
}

func (b *bench) attemptsOf(p model.Partition, o model.Offset) uint32 {
	return b.machine().state.Subscription(b.nextID).Partition(p).Attempts(o)
}

func offsets(from, to model.Offset) (all []model.Offset) {
	for o := from; o < to; o++ {
		all = append(all, o)
	}
	return all
}

// trip leases offsets 0 to 19, and fails the first five.
func (b *bench) trip() *call.Delivered {
	d := b.draw("a", 0, 20, 100)
	b.pass(time.Millisecond)
	b.giveBack("a", d, 0, offsets(0, breaker.Threshold)...)
	b.pass(20 * time.Second)
	b.wantBreaker(call.BreakerClosed, breaker.Budget) // the other handlers may still succeed
	b.pass(10 * time.Second)
	b.wantBreaker(call.BreakerOpen, breaker.Budget)
	return d
}

func (b *bench) probe() (*call.Delivered, model.Offset) {
	b.Helper()
	b.pass(breaker.MaxProbeInterval + time.Second)
	d := b.draw("a", 0, 20, 100)
	if len(gave(d)) != 1 {
		b.Fatalf("the probe is %v", gave(d))
	}
	return d, gave(d)[0].offset
}

func TestAckSoonAfterFailuresKeepsTheBreakerClosed(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	d := b.draw("a", 0, 20, 100)
	b.giveBack("a", d, 0, offsets(0, 10)...)
	b.pass(time.Second / 2)
	b.ackEach("a", d.Generation, 10)
	// The same messages fail again, but a later one has succeeded.
	b.pass(time.Second)
	b.giveBack("a", b.draw("a", 0, 10, 20), 0, offsets(0, 10)...)
	b.pass(time.Minute)
	b.wantBreaker(call.BreakerClosed, breaker.Budget)
	// The breaker was tripping when offset 9 first failed, so that failure used no attempt.
	if first, last := b.attemptsOf(0, 0), b.attemptsOf(0, 9); first != 2 || last != 1 {
		t.Fatalf("offsets 0 and 9 have used %d and %d attempts", first, last)
	}
}

func TestOlderDeliveriesAreNoProbesAndUseNoAttempt(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	old := b.trip()
	b.ackEach("a", old.Generation, 5)
	b.giveBack("a", old, 0, 6)
	b.wantBreaker(call.BreakerOpen, breaker.Budget)

	d, offset := b.probe()
	b.ackEach("a", d.Generation, offset)
	b.wantBreaker(call.BreakerRecovering, breaker.Budget)
	b.giveBack("a", old, 0, offsets(7, 20)...)
	b.pass(time.Minute)
	b.wantBreaker(call.BreakerClosed, breaker.Budget)
	if b.attemptsOf(0, 6)+b.attemptsOf(0, 19) != 0 {
		t.Fatal("a delivery from before the opening has used an attempt")
	}
}

func TestOlderOrderedDeliveriesUseNoAttempt(t *testing.T) {
	const slow = breaker.Threshold // a partition whose handler outlasts the outage
	b := controlBench(t, slow+1, model.SubscriptionSettings{CircuitBreaker: model.On, MaxAttempts: 5})
	g := b.pull("a", 0, 3).Generation
	nack := func(p model.Partition) {
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(p, 0)})
	}
	for p := range model.Partition(slow) {
		nack(p)
	}
	b.pass(time.Second)
	b.pass(breaker.MaxProbeInterval)
	probe := b.pull("a", 0, 3).Ranges
	if len(probe) != 1 || probe[0].To != 1 || probe[0].Partition == slow {
		t.Fatalf("the probe is %+v", probe)
	}
	b.acked("a", g, probe[0].Partition, 1, 1)
	b.pass(time.Minute)
	nack(slow)
	b.pass(time.Second)
	b.pull("a", 0, 3)
	nack(slow)
	if got := b.attemptsOf(slow, 0); got != 1 {
		t.Fatalf("%d attempts; want only that of the delivery after the outage", got)
	}
}

func TestRecoveryIsGradual(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.trip()
	d, offset := b.probe()
	b.ackEach("a", d.Generation, offset)
	for _, want := range []int{2, 4, 8} {
		if got := len(gave(b.draw("a", 0, 50, 100))) + len(gave(b.draw("b", 0, 50, 100))); got != want {
			t.Fatalf("%d messages in a step; want %d", got, want)
		}
		b.pass(time.Second / 2)
	}
}

func TestDelaysThatWereAskedForDoNotOpenTheBreaker(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.giveBack("a", b.draw("a", 0, 20, 100), time.Hour, offsets(0, 20)...)
	b.pass(time.Minute)
	b.wantBreaker(call.BreakerClosed, breaker.Budget)
}

func TestProbesGoOnWhileEarlierOnesHang(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.trip()
	for range 20 {
		b.probe()
	}
	d, offset := b.probe()
	b.ackEach("a", d.Generation, offset)
	b.wantBreaker(call.BreakerRecovering, breaker.Budget)
}

func TestLateAckOfAProbeClosesTheBreaker(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.trip()
	d, offset := b.probe()
	b.pass(9 * time.Minute)
	must[*call.Empty](b, &call.Heartbeat{Target: target(), Member: "a"})
	b.pass(2 * time.Minute)
	b.ackEach("a", d.Generation, offset)
	b.wantBreaker(call.BreakerRecovering, breaker.Budget)
}

func TestUntriedPartitionIsProbedFirst(t *testing.T) {
	const healthy = 8
	b := controlBench(t, healthy+1, model.SubscriptionSettings{CircuitBreaker: model.On})
	g := b.grant("a", 0).Generation
	for p := range model.Partition(healthy) {
		b.deliver("a", g, 0, span(p, 0, 1))
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(p, 0)})
	}
	b.deliver("a", g, 0, span(0, 0, 1)) // it is the turn of partition 1
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(0, 0)})
	b.pass(time.Second)
	b.pass(breaker.MaxProbeInterval)
	b.wantRanges(b.pull("a", 0, 3).Ranges, span(healthy, 0, 1))
}

func TestPausedTimeIsNotHeldAgainstTheConsumers(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{})
	b.grant("a", 0)
	must[*call.DeliveryPaused](b, &call.PauseDelivery{Target: target()})
	b.pass(5 * time.Minute)
	must[*call.DeliveryPaused](b, &call.PauseDelivery{Target: target(), Resume: true})
	if d := b.described(); d.Cursors[0].Health.IdleFor != 0 || d.Health.Window != 0 {
		t.Fatalf("%+v", d)
	}
}

func TestBudgetSurvivesAFailoverAndOnlyASuccessRefillsIt(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(1))
	d := b.draw("a", 0, 31, 100)
	b.ackEach("a", d.Generation, 30) // only the budget protects the earlier ones
	b.giveBack("a", d, 0, offsets(0, 7)...)
	b.failover()
	b.giveBack("a", d, 0, offsets(7, 30)...)
	if b.attemptsOf(0, breaker.Budget-1) != 1 || b.attemptsOf(0, breaker.Budget) != 0 {
		t.Fatal("not exactly the budget was spent")
	}
	b.pass(time.Second)
	restored := New(b.config)
	if err := restored.Restore(b.machine().Snapshot()); err != nil || restored.Hash() != b.machine().Hash() {
		t.Fatalf("the snapshot does not load: %v", err)
	}
	if s := restored.state.Subscription(b.nextID).Breaker(); !s.Open || s.BudgetLeft() != 0 {
		t.Fatalf("the snapshot has the breaker %+v", s)
	}
	b.failover()
	b.wantBreaker(call.BreakerOpen, 0)
	probe, offset := b.probe()
	b.ackEach("a", probe.Generation, offset)
	b.wantBreaker(call.BreakerRecovering, breaker.Budget)
}

func TestTurningTheBreakerOffResumesDelivery(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.trip()
	def, _ := b.Cat.SubscriptionByID(b.nextID)
	def.Settings.CircuitBreaker = 0
	b.machine().CatalogChanged(b.Host)
	b.Settle()
	if got := gave(b.draw("a", 0, 20, 100)); len(got) != 20 || b.described().Health.Breaker.State != call.BreakerOff {
		t.Fatalf("given %v", got)
	}
}

func TestTimedPauseSurvivesAFailoverAndExpiry(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, ExpireWhenUnusedIn: time.Minute})
	must[*call.DeliveryPaused](b, &call.PauseDelivery{Target: target(), For: time.Minute})
	if !must[*call.DeliveryPaused](b, &call.PauseDelivery{Target: target(), For: time.Hour, By: "ops"}).WasPaused {
		t.Fatal("the second pause found none")
	}
	b.pass(10 * time.Minute)
	b.follower.WallNow = b.WallNow
	b.failover()
	b.pass(49 * time.Minute)
	want := call.Pause{Paused: true, For: 59 * time.Minute, Remaining: time.Minute, By: "ops"}
	if got := b.described().Health.Pause; got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	b.wantGave(b.draw("a", 0, 1, 10))
	b.pass(time.Minute)
	b.wantGave(b.draw("a", 0, 1, 10), got{0, 1})
}

func TestPauseStopsADeliveryThatWasAlreadyGranted(t *testing.T) {
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		b := controlBench(t, 1, model.SubscriptionSettings{Mode: mode})
		g := b.grant("a", 0)
		b.Call(&call.PauseDelivery{Target: target()}) // proposed, but not applied
		b.wantGave(b.deliver("a", g.Generation, 0, span(0, 0, 5)))
	}
}

func TestSkipAnyUnacknowledgedMessage(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, KeyOrdered: keyed, MaxAttempts: 5})
		skip := func(o model.Offset, discard bool) *call.SkipDelivery {
			return &call.SkipDelivery{Target: target(), PartitionOffset: call.PartitionOffset{Offset: o}, Discard: discard}
		}
		keys := []string{"a", "b", "c", "d", "e", "f"}
		d := b.draw("a", 0, 2, 6, keys...)
		must[*call.Empty](b, skip(0, true))  // leased
		must[*call.Empty](b, skip(3, false)) // never delivered
		must[*call.Empty](b, skip(4, true))
		_ = b.fails(skip(0, true), model.FailedPrecondition, "")
		want := []got{{2, 1}, {5, 1}}
		if keyed {
			want = want[:1] // the key of offset 3 is unknown, so later messages wait until it is moved
		}
		b.wantGave(b.draw("b", 0, 9, 6, keys...), want...)
		if r := b.ackEach("a", d.Generation, 1, 2); r.Err != nil || r.Cursor != 3 {
			t.Fatalf("%+v", r)
		}
		if err := New(b.config).Restore(b.machine().Snapshot()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMessageWhoseDeadLetterIsUnderWayCannotBeDiscarded(t *testing.T) {
	c := newCemetery(t, 5)
	c.down[deadGroup] = true
	must[*call.Empty](c.bench, &call.SkipDelivery{Target: target(), By: "ops"})
	c.serve()
	_ = c.fails(&call.SkipDelivery{Target: target(), Discard: true}, model.FailedPrecondition, "")
	c.down[deadGroup] = false
	c.pass(time.Second)
	c.serve()
	c.wantLetters(1)
}

func TestUnattendedTimeStartsAtTheCreation(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{})
	def, _ := b.Cat.SubscriptionByID(b.nextID)
	def.Created = b.WallNow
	b.pass(time.Hour)
	if got := b.described().Health.UnattendedFor; got != time.Hour {
		t.Fatalf("unattended for %v", got)
	}
}

func TestSkipRevokesAnOrderedDelivery(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{})
	g := b.pull("a", 0, 3).Generation
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), Discard: true})
	b.fenced("a", g, 0, 3)
	b.wantRanges(b.pull("a", 0, 3).Ranges, span(0, 1, 4))
}

func TestFailuresOfAnOutageDoNotCountAfterAFailover(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(5))
	b.trip()
	d, offset := b.probe()
	b.ackEach("a", d.Generation, offset)
	b.pass(time.Second)
	b.failover()
	if failed := b.described().Cursors[0].Health.Failed; !failed.Present || failed.For != 0 {
		t.Fatalf("the new leader describes %+v", failed)
	}
}
