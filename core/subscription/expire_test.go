package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const hour = time.Hour

// expiring is a bench whose subscription expires when it is unused for a day.
func expiring(t *testing.T) *bench {
	b := newBench(t, 2)
	b.redefine(24 * hour)
	return b
}

// redefine changes the definition, as meta does.
func (b *bench) redefine(unused time.Duration) {
	def, _ := b.Cat.Subscription(ref)
	d := *def
	d.Settings.ExpireWhenUnusedIn = unused
	d.Changed = b.Cat.Version() + 1
	b.Cat.PutSubscription(&d)
	b.Host.Machine.CatalogChanged(b.Host)
	b.Settle()
}

// pass lets time go by, committing as it goes.
func (b *bench) pass(d time.Duration) {
	for ; d > 0; d -= time.Minute {
		b.Advance(min(d, time.Minute))
		b.Settle()
	}
}

// ended says whether meta was asked to delete the subscription, and answers as if it
// had not heard.
func (b *bench) ended() bool {
	asks := b.Asks
	b.Asks = nil
	for _, a := range asks {
		if e, ok := a.Req.(*call.ExpireSubscription); !ok || e.ID != b.nextID || a.Group != model.MetaGroup {
			b.Fatalf("asked %+v", a)
		}
		b.machine().AskDone(b.Host, a.ID, nil, model.Errorf(model.Unavailable, "no leader"))
	}
	return len(asks) > 0
}

func TestAnUnusedSubscriptionExpires(t *testing.T) {
	b := expiring(t)
	b.pass(23 * hour)
	if b.ended() {
		t.Fatal("expired early")
	}
	b.pass(2 * hour)
	if !b.ended() || len(b.Notes) == 0 {
		t.Fatalf("nobody ever used it, and it is there after 25 hours; notes %q", b.Notes)
	}
	// Until meta has said so, nobody gets an answer, by another leader neither; meta is asked again.
	b.failover()
	waits := b.Call(&call.Grant{Target: target(), Member: "late"})
	b.pass(time.Minute)
	if a, there := b.Answers[waits]; there || !b.ended() {
		t.Fatalf("while its end is open: %+v", a)
	}
	b.Cat.DeleteSubscription(ref)
	b.machine().CatalogChanged(b.Host)
	b.Settle()
	if a := b.Answers[waits]; a.Err == nil || a.Err.Code != model.NotFound {
		t.Fatalf("after its end: %+v", a)
	}
	if v := b.view(); v.Ref != "" {
		t.Fatalf("its state is still there: %+v", v)
	}
}

func TestUseKeepsASubscription(t *testing.T) {
	for _, row := range []struct {
		name string
		use  func(b *bench)
	}{
		{"a member that leaves", func(b *bench) {
			b.grant("a", 0)
			must[*call.Empty](b, &call.Leave{Target: target(), Member: "a"})
		}},
		{"a member that falls silent", func(b *bench) { b.grant("a", 0); b.pass(time.Minute) }},
		{"a seek", func(b *bench) { b.seek(0, 0) }},
		{"a snapshot", func(b *bench) { must[*call.KeptCursors](b, &call.KeepCursors{Target: target(), Name: "noon"}) }},
		{"a change of its settings", func(b *bench) { b.redefine(24 * hour) }},
	} {
		b := expiring(t)
		b.pass(23 * hour)
		row.use(b)
		b.pass(23 * hour)
		if b.ended() {
			t.Errorf("%s: expired 23 hours later", row.name)
		}
		b.pass(2 * hour)
		if !b.ended() {
			t.Errorf("%s: there 25 hours later", row.name)
		}
	}
	b := expiring(t)
	for range 23 {
		b.pass(hour)
		must[*call.Description](b, &call.Describe{Target: target()})
	}
	if b.pass(2 * hour); !b.ended() {
		t.Error("to look at it keeps it")
	}
}

func TestAMemberKeepsItsSubscription(t *testing.T) {
	b := expiring(t)
	b.grant("a", 0)
	for range 30 * 60 * 12 {
		b.Advance(5 * time.Second)
		must[*call.Empty](b, &call.Heartbeat{Target: target(), Member: "a"})
	}
	if b.ended() {
		t.Fatal("expired under its member")
	}
}

// A change that comes while meta is asked is stronger: the subscription goes on.
func TestAChangeRevivesAnExpiredSubscription(t *testing.T) {
	b := expiring(t)
	b.pass(25 * hour)
	waits := b.Call(&call.Grant{Target: target(), Member: "a"})
	b.redefine(0)
	b.pass(time.Minute)
	if a := b.Answers[waits]; a.Err != nil {
		t.Fatalf("%+v", a)
	}
	b.Asks = nil
	b.pass(48 * hour)
	if b.ended() {
		t.Fatal("expired although it no longer may")
	}
}

func TestNothingExpiresByAClockThatIsOff(t *testing.T) {
	b := expiring(t)
	b.pass(hour)
	b.Trusted = false
	b.WallNow += model.Wall(365 * 24 * hour)
	b.pass(48 * hour)
	if b.ended() {
		t.Fatal("expired by a clock that others disagree with")
	}
	b.WallNow -= model.Wall(365 * 24 * hour)
	b.seek(0, 0)
	b.Trusted = true
	b.pass(23 * hour)
	if b.ended() {
		t.Fatal("expired by the time that the clock was off")
	}
	if b.pass(2 * hour); !b.ended() {
		t.Fatal("there a day after the clock was put right")
	}
	b.redefine(24 * hour)
	b.seek(0, 0)
	b.StepWall(365 * 24 * hour)
	b.pass(22 * hour)
	if b.ended() {
		t.Fatal("expired by a step that nobody could judge")
	}
}

// After an outage everybody has a minute to come back.
func TestANewLeaderWaitsForThoseWhoComeBack(t *testing.T) {
	b := expiring(t)
	b.pass(23 * hour)
	b.StepDown()
	b.Advance(48 * hour)
	b.takeOver()
	b.pass(50 * time.Second)
	b.grant("a", 0)
	b.pass(hour)
	if b.ended() {
		t.Fatal("expired although its consumer came back within a minute")
	}
}

// A message that is out of attempts is moved before its subscription expires, however
// long its partition, or the letters before it, make it wait.
func TestALetterThatWaitsKeepsItsSubscription(t *testing.T) {
	c := newCemetery(t, 1)
	c.redefine(hour)
	c.down[sourceGroup] = true
	c.exhaust(0, 1)
	expired := false
	pass := func() {
		for range 180 {
			c.Advance(time.Minute)
			c.Settle()
			asks := c.Asks
			c.Asks = nil
			for _, a := range asks {
				if _, ok := a.Req.(*call.ExpireSubscription); ok {
					expired = true
				} else {
					c.answerAsk(a)
				}
			}
		}
	}
	if pass(); expired {
		t.Fatal("it expired with a message that waits to be moved")
	}
	c.down[sourceGroup] = false
	if pass(); !expired {
		t.Fatal("it never expires")
	}
	c.wantLetters(1)
}
