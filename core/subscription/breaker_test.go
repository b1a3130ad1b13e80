package subscription

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

const budget = call.BreakerBudget

func sharedWithBreaker(attempts uint32) model.SubscriptionSettings {
	return model.SubscriptionSettings{Mode: model.ModeShared, CircuitBreaker: model.On, MaxAttempts: attempts}
}

func (b *bench) wantBreaker(state call.BreakerState, budgetLeft uint32) {
	b.Helper()
	if got := b.described().Health.Breaker; got.State != state || got.BudgetLeft != budgetLeft {
		b.Fatalf("the breaker is %+v; want state %d and budget %d", got, state, budgetLeft)
	}
}

// wantExhausted counts the messages that are out of attempts, which the bench never moves.
func (b *bench) wantExhausted(want int) {
	b.Helper()
	count := 0
	for _, f := range b.view().Failed {
		if f.Attempts == b.settings.MaxAttempts {
			count++
		}
	}
	if count != want {
		b.Fatalf("%d messages are out of attempts; want %d", count, want)
	}
}

// failAll nacks whatever a member gets below an offset, and returns the number of those messages.
func (b *bench) failAll(m model.MemberID, end model.Offset) int {
	b.Helper()
	b.pass(10 * time.Millisecond)
	d := b.draw(m, 0, 1000, end)
	var given []model.Offset
	for _, g := range gave(d) {
		given = append(given, g.offset)
	}
	if len(given) > 0 {
		b.pass(time.Millisecond)
		b.giveBack(m, d, 0, given...)
	}
	return len(given)
}

// succeed acks the untried message at an offset, and holds whatever retry comes with it.
func (b *bench) succeed(m model.MemberID, o model.Offset) {
	b.Helper()
	b.pass(time.Millisecond)
	g := b.grant(m, 0).Generation
	b.wantGave(b.deliver(m, g, 0, span(0, o, o+1)), got{o, 1})
	b.ackEach(m, g, o)
}

// outageBench fails offsets 0 to 29 twice, which opens the breaker of a subscription with two attempts.
func outageBench(t *testing.T) *bench {
	b := controlBench(t, 1, sharedWithBreaker(2))
	b.failAll("a", 30)
	b.failAll("a", 30)
	b.wantExhausted(budget)
	b.wantBreaker(call.BreakerOpen, 0)
	return b
}

func TestAnOpenBreakerPacesRetriesButNoUntriedMessages(t *testing.T) {
	b := outageBench(t)
	for _, want := range []int{1, 0} {
		if got := b.failAll("a", 30); got != want {
			t.Fatalf("%d retries; want %d", got, want)
		}
	}
	if got := b.failAll("a", 80); got != 50 {
		t.Fatalf("%d of 50 new messages", got)
	}
	if got := b.failAll("b", 80); got != 1 {
		t.Fatalf("another member got %d retries", got)
	}
	b.pass(retryInterval)
	if got := b.failAll("a", 80); got != 1 {
		t.Fatalf("%d retries after the interval", got)
	}
	b.wantExhausted(budget)
}

// Google's libraries run a key's later messages after a nack. Those add to the load, and can overtake the retry.
func TestAPacedRetryComesWithoutTheLaterMessagesOfItsKey(t *testing.T) {
	settings := sharedWithBreaker(1)
	settings.KeyOrdered = true
	b := controlBench(t, 1, settings)
	log := testLog{end: budget + 1, key: func(o model.Offset) string { return fmt.Sprint(min(o, budget)) }}
	b.giveBack("a", b.pullFrom(log, "a", 100), 0, offsets(0, log.end)...)
	b.wantBreaker(call.BreakerOpen, 0)

	log.end += 20
	b.pass(retryInterval)
	retry := b.pullFrom(log, "a", 100)
	b.wantGave(retry, got{budget, 1})
	b.wantGave(b.pullFrom(log, "a", 100))
	b.ackEach("a", retry.Generation, budget)
	head := gave(b.pullFrom(log, "a", 100))
	rest := gave(b.pullFrom(log, "a", 100))
	if len(head)+len(rest) != 20 {
		t.Fatalf("the closed breaker gave %v and %v; want the other 20", head, rest)
	}
}

func TestTheCountSurvivesAFailoverAndASnapshot(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(1))
	b.failAll("a", 7)
	b.failover()
	b.failAll("b", 30)
	b.wantExhausted(budget)
	restored := New(b.config)
	if err := restored.Restore(b.machine().Snapshot()); err != nil || restored.Hash() != b.machine().Hash() {
		t.Fatalf("the snapshot does not load: %v", err)
	}
	if s := restored.state.Subscription(b.nextID).Breaker(); s.Unproven != budget {
		t.Fatalf("the snapshot has the breaker %+v", s)
	}
	b.failover()
	b.wantBreaker(call.BreakerOpen, 0)
	b.succeed("a", 30)
	b.wantBreaker(call.BreakerClosed, budget)
}

func TestTheEndOfAnOutageGivesTheAttemptsBack(t *testing.T) {
	b := outageBench(t)
	b.succeed("a", 30)
	b.wantBreaker(call.BreakerClosed, budget)
	b.failAll("a", 30)
	b.wantExhausted(budget)
}

func TestASkipClosesTheBreakerForItsMembersToo(t *testing.T) {
	b := outageBench(t)
	must[*call.Empty](b, &call.SkipDelivery{Target: target(), PartitionOffset: call.PartitionOffset{Offset: 29},
		Discard: true})
	b.Settle()
	b.wantBreaker(call.BreakerClosed, budget)
	b.failAll("a", 29)
	b.failAll("a", 29)
	b.wantExhausted(2 * budget)
}

func TestASecondOutageProvesNothing(t *testing.T) {
	b := outageBench(t)
	b.succeed("a", 30)
	b.succeed("a", 31)
	b.failAll("a", 30)
	b.failAll("a", 30)
	b.wantExhausted(2 * budget)
	b.failAll("a", 100)
	b.wantExhausted(2 * budget)
}

func TestANackThatArrivesAfterItsOutageProvesNothing(t *testing.T) {
	b := outageBench(t)
	b.pass(time.Millisecond)
	late := b.draw("a", 0, 1000, 60)
	b.succeed("a", 60)
	b.pass(time.Millisecond)
	b.giveBack("a", late, 0, offsets(30, 60)...)
	b.succeed("a", 61)
	b.failAll("a", 60)
	b.failAll("a", 60)
	b.wantExhausted(2 * budget)
}

func TestNorDoesOneThatFollowsAnOutageWithoutDeadLetters(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(3))
	b.failAll("a", 30)
	b.succeed("a", 30)
	b.succeed("a", 31)
	b.failAll("a", 30)
	b.failAll("a", 30)
	b.wantExhausted(budget)
}

func TestAnAckThatOvertakesNacksIsEvidenceUnlessAStreakFollows(t *testing.T) {
	for end, exhausted := range map[model.Offset]int{21: 20, 40: budget} {
		b := controlBench(t, 1, sharedWithBreaker(2))
		b.pass(time.Millisecond)
		d := b.draw("a", 0, 40, end)
		b.ackEach("a", d.Generation, 20)
		b.pass(time.Millisecond)
		b.giveBack("a", d, 0, append(offsets(0, 20), offsets(21, end)...)...)
		b.failAll("a", end)
		b.wantExhausted(exhausted)
	}
}

// At the start of an outage, a quick job overtakes others, and its client sends the ack after their nacks.
func TestACollectedAckIsNoEvidenceWhileAStreakLasts(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(2))
	b.pass(time.Millisecond)
	d := b.draw("a", 0, 40, 40)
	b.giveBack("a", d, 0, offsets(20, 26)...)
	b.pass(time.Millisecond)
	b.ackEach("a", d.Generation, 26)
	b.pass(time.Millisecond)
	b.giveBack("a", d, 0, offsets(27, 40)...)
	b.pass(time.Millisecond)
	retries := b.draw("a", 0, 40, 40)
	b.giveBack("a", retries, 0, offsets(27, 40)...)
	b.giveBack("a", retries, 0, offsets(20, 26)...)
	b.wantExhausted(budget)
}

func TestOnlyALaterMessageIsEvidence(t *testing.T) {
	for acked, exhausted := range map[model.Offset]int{0: budget, 21: 20} {
		b := controlBench(t, 1, sharedWithBreaker(2))
		b.pass(time.Millisecond)
		d := b.draw("a", 0, 22, 22)
		b.giveBack("a", d, 0, offsets(1, 21)...)
		b.pass(time.Millisecond)
		b.ackEach("a", d.Generation, acked)
		b.failAll("b", 22)
		b.wantExhausted(exhausted)
	}
}

func TestAJobFromBeforeTheOutageDoesNotCloseTheBreaker(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(1))
	long := b.draw("a", 0, 1, 1)
	b.failAll("a", 30)
	b.ackEach("a", long.Generation, 0)
	b.wantBreaker(call.BreakerOpen, 0)
}

func TestABrokenWorkerHasOneBudgetWhateverItsName(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		b := controlBench(t, 1, sharedWithBreaker(1))
		b.machine().config.MaxMembers = 100
		b.succeed("good", 0)
		name := model.MemberID("broken")
		for o := model.Offset(1); o < 60; o += 2 {
			b.failAll(name, o+1)
			b.succeed("good", o+1)
			if restarts {
				name += "x"
			}
		}
		b.wantExhausted(budget)
		b.wantBreaker(call.BreakerClosed, budget)
		for _, m := range b.described().Members {
			if m.ID == "good" && m.Health.IsBreakerOpen || m.ID == name && !m.Health.IsBreakerOpen {
				t.Errorf("%s has %+v", m.ID, m.Health)
			}
		}
	}
}

func TestABrokenOwnerGivesUpItsPartitionForAWhile(t *testing.T) {
	b := controlBench(t, budget+2, model.SubscriptionSettings{CircuitBreaker: model.On, MaxAttempts: 1})
	g := b.pull("broken", 0, 1).Generation
	for p := range model.Partition(budget + 2) {
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "broken", Generation: g, Offsets: at(p, 0)})
	}
	b.wantExhausted(budget)
	b.grant("good", 0)
	b.Settle()
	if slices.Contains(b.owners(), "broken") {
		t.Fatalf("the owners are %v", b.owners())
	}
	def, _ := b.Cat.SubscriptionByID(b.nextID)
	def.Settings.SessionTimeout = exclusionTime * 3 / 4 // a partition that has moved twice stays for that long
	for range 2 {
		b.grant("good", 0)
		b.grant("broken", 0)
		b.pass(exclusionTime / 2)
	}
	if !slices.Contains(b.owners(), "broken") {
		t.Fatalf("later, the owners are %v", b.owners())
	}
}

func TestANackThatFollowsTheClosingAckCounts(t *testing.T) {
	const partitions = budget + 2
	b := controlBench(t, partitions, model.SubscriptionSettings{CircuitBreaker: model.On, MaxAttempts: 2})
	g := b.pull("a", 0, 1).Generation
	nack := func(p model.Partition) {
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(p, 0)})
	}
	for p := range model.Partition(partitions) {
		nack(p)
	}
	b.pass(time.Second)
	b.pull("a", 0, 1)
	for p := range model.Partition(budget) {
		nack(p + 2)
	}
	b.wantBreaker(call.BreakerOpen, 0)

	b.machine().scope(b.machine().state.Subscription(b.nextID)).resetBreaker(b.Host)
	b.sendNack("a", g, 0)
	b.Settle()
	if f := b.machine().state.Subscription(b.nextID).Partition(0).Failure(0); f.Failures() != 2 {
		t.Errorf("%d of 2 failures are recorded", f.Failures())
	}
}

func TestPacedRetriesReachEveryOrderedPartition(t *testing.T) {
	const partitions = budget + 3
	b := controlBench(t, partitions, model.SubscriptionSettings{CircuitBreaker: model.On, MaxAttempts: 1})
	g := b.pull("a", 0, 5).Generation
	nack := func(p model.Partition) {
		must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g, Offsets: at(p, 0)})
	}
	for p := range model.Partition(partitions) {
		nack(p)
	}
	retried := map[model.Partition]bool{}
	for range partitions - budget {
		b.pass(retryInterval)
		ranges := b.pull("a", 0, 5).Ranges
		if len(ranges) != 1 || ranges[0].To != 1 {
			t.Fatalf("the retry is %+v", ranges)
		}
		retried[ranges[0].Partition] = true
		nack(ranges[0].Partition)
	}
	if len(retried) != partitions-budget {
		t.Fatalf("retried %v", retried)
	}
}

func TestTurningTheBreakerOffResumesDelivery(t *testing.T) {
	b := outageBench(t)
	def, _ := b.Cat.SubscriptionByID(b.nextID)
	def.Settings.CircuitBreaker = 0
	b.machine().CatalogChanged(b.Host)
	b.failAll("a", 30)
	b.wantExhausted(30)
	def.Settings.CircuitBreaker = model.On
	b.wantBreaker(call.BreakerClosed, budget)
}

func TestFailuresOfAnOutageDoNotCountAfterAFailover(t *testing.T) {
	b := outageBench(t)
	b.pass(time.Second)
	b.succeed("a", 30)
	b.pass(time.Second)
	b.failover()
	if failed := b.described().Cursors[0].Health.Failed; !failed.Present || failed.For != 0 {
		t.Fatalf("the new leader describes %+v", failed)
	}
}

func TestTheBreakerHoldsThroughTheFinalization(t *testing.T) {
	b := controlBench(t, 1, sharedWithBreaker(1))
	b.Cat.Cluster = compat.V7
	b.failAll("a", 30)
	b.wantExhausted(4) // the fifth failure trips the breaker of that version
	b.wantBreaker(call.BreakerOpen, budget-4)

	b.Cat.Cluster = compat.V8
	b.machine().CatalogChanged(b.Host)
	b.Settle()
	b.failAll("a", 30)
	b.wantExhausted(4 + budget)
}
