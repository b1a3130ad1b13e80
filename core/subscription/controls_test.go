package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// controlBench has sessions and leases that outlast a test, and never moves a dead letter.
func controlBench(t *testing.T, partitions int, s model.SubscriptionSettings) *bench {
	b := newBench(t, partitions)
	b.StepDown()
	s.SessionTimeout, s.AckDeadline, s.MinBackoff = 10*time.Minute, 10*time.Minute, time.Millisecond
	b.settings = s
	b.Cat.Cluster = compat.V8
	b.create()
	b.Lead()
	return b
}

func (b *bench) described() *call.Description {
	b.Helper()
	return must[*call.Description](b, &call.Describe{Target: target()})
}

func offsets(from, to model.Offset) (all []model.Offset) {
	for o := from; o < to; o++ {
		all = append(all, o)
	}
	return all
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
