package subscription

import (
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestRetriesAvoidAFailingMember(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 3})
	busy := b.draw("good", 0, 1, 4)
	b.giveBack("broken", b.draw("broken", 0, 3, 4), 0, 1, 2, 3)
	b.pass(time.Second)
	b.wantGave(b.draw("broken", 0, 3, 4))

	// It gets one retry at a time to show that it works again, but no last attempt.
	for offset := range model.Offset(3) {
		b.pass(trialInterval)
		trial := b.draw("broken", 0, 3, 4)
		b.wantGave(trial, got{offset + 1, 2})
		b.giveBack("broken", trial, 0, offset+1)
	}
	b.pass(trialInterval)
	b.wantGave(b.draw("broken", 0, 3, 4))

	b.ackEach("good", busy.Generation, 0)
	b.wantGave(b.draw("good", 0, 3, 4), got{1, 3}, got{2, 3}, got{3, 3})
}

func TestANackThatRepeatsAnOffsetIsOneFailure(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	b.draw("busy", 0, 1, 2)
	b.giveBack("a", b.draw("a", 0, 1, 2), 0, 1, 1, 1)
	b.pass(time.Second)
	b.wantGave(b.draw("a", 0, 1, 2), got{1, 2})
}

func TestOnlyALastAttemptAvoidsAFailingMemberOfAShareGroup(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 5, ShareGroup: "workers"})
	busy := b.draw("good", 0, 1, 2)
	for attempt := range uint32(4) {
		d := b.draw("broken", 0, 1, 2)
		b.wantGave(d, got{1, attempt + 1})
		b.giveBack("broken", d, 0, 1)
		b.pass(time.Second)
	}
	b.wantGave(b.draw("broken", 0, 1, 2))
	b.ackEach("good", busy.Generation, 0)
	b.wantGave(b.draw("good", 0, 1, 2), got{1, 5})
}

func TestAMemberIsHealthyBetweenItsAckAndItsNextPull(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 2})
	busy := b.draw("good", 0, 1, 4)
	b.giveBack("broken", b.draw("broken", 0, 3, 4), 0, 1, 2, 3)
	b.pass(2 * trialInterval)
	b.ackEach("good", busy.Generation, 0)
	b.wantGave(b.draw("broken", 0, 3, 4))
}

func TestALastAttemptAvoidsTheNewMemberOfAWorkerThatKeepsRestarting(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 3})
	busy := b.draw("good", 0, 1, 2)
	for _, process := range []model.MemberID{"first", "second"} {
		b.giveBack(process, b.draw(process, 0, 1, 2), 0, 1)
		b.pass(time.Second)
	}
	b.wantGave(b.draw("third", 0, 1, 2))
	b.ackEach("good", busy.Generation, 0)
	b.wantGave(b.draw("good", 0, 1, 2), got{1, 3})
}

func TestAnOlderJobDoesNotClearAFailingMember(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	b.draw("good", 0, 1, 5)
	older := b.draw("broken", 0, 1, 5)
	b.giveBack("broken", b.draw("broken", 0, 3, 5), 0, 2, 3, 4)
	b.ackEach("broken", older.Generation, 1)
	b.pass(time.Second)
	b.wantGave(b.draw("broken", 0, 3, 5))
}

func TestALongJobShowsThatAMemberWorksAgain(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 3})
	b.draw("busy", 0, 1, 5)
	b.giveBack("a", b.draw("a", 0, 1, 2), 0, 1)
	b.pass(time.Second)
	failing := b.draw("a", 0, 4, 5)
	b.pass(time.Second)
	b.giveBack("a", failing, 0, 1, 2, 3, 4)
	b.pass(trialInterval)
	b.wantGave(b.draw("a", 0, 4, 5), got{2, 2})
	b.pass(nackTime)
	b.wantGave(b.draw("a", 0, 4, 5)) // its failures took a second

	b.pass(time.Second)
	b.wantGave(b.draw("a", 0, 4, 5), got{3, 2}, got{4, 2}) // without the last attempt of 1
}

func TestRetriesDoNotWaitForAMemberThatHangs(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	b.draw("hung", 0, 1, 4)
	b.giveBack("a", b.draw("a", 0, 3, 4), 0, 1, 2, 3)
	b.pass(model.DefaultStuckAfter)
	b.wantGave(b.draw("a", 0, 3, 4), got{1, 2}, got{2, 2}, got{3, 2})
}

func TestRetriesGoOnWhenAllMembersFail(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	first, second := b.draw("a", 0, 3, 6), b.draw("b", 0, 3, 6)
	b.giveBack("a", first, 0, 0, 1, 2)
	b.giveBack("b", second, 0, 3, 4, 5)
	b.pass(time.Second)
	if got := gave(b.draw("a", 0, 6, 6)); len(got) != 6 {
		t.Fatalf("given %v", got)
	}
}

func TestGivenBackMessagesAreDividedAmongTheMembers(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	d := b.draw("a", 0, 90, 90)
	b.draw("b", 0, 90, 90)
	b.draw("c", 0, 90, 90)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
		Offsets: at(0, offsets(0, 90)...), Deliveries: slices.Repeat([]uint64{d.Delivery}, 90)})
	if n := len(gave(b.draw("b", 0, 90, 90))); n != 30 {
		t.Fatalf("one of three members got %d of 90 messages", n)
	}
	b.pass(waitMemory)
	if n := len(gave(b.draw("c", 0, 90, 90))); n != 60 {
		t.Fatalf("later, it got %d of 60", n)
	}
}

func TestGivenBackMessagesTakeTurnsWithRetries(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	d := b.draw("a", 0, 10, 10)
	b.giveBack("a", d, 0, offsets(0, 9)...)
	must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: d.Generation, Unsent: true,
		Offsets: at(0, 9), Deliveries: []uint64{d.Delivery}})
	b.pass(time.Second)
	b.wantGave(b.draw("a", 0, 1, 10), got{0, 2})
	b.wantGave(b.draw("a", 0, 1, 10), got{9, 1})
}

func TestBadMessagesDoNotMakeEveryIdleMemberFail(t *testing.T) {
	const end = 7
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 4})
	b.draw("busy", 0, 1, end)
	idle := []model.MemberID{"a", "b", "c"}
	for i, m := range idle {
		b.ackEach(m, b.draw(m, 0, 1, end).Generation, model.Offset(1+i))
	}
	for _, m := range idle {
		b.pass(time.Second)
		b.giveBack(m, b.draw(m, 0, 3, end), 0, 4, 5, 6)
	}
	b.pass(time.Second)
	b.wantGave(b.draw("a", 0, 3, end))
	b.wantGave(b.draw("c", 0, 3, end), got{4, 4}, got{5, 4}, got{6, 4})
}

func TestLastAttemptsWaitForAWorkingMemberToReturn(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 2})
	busy := b.draw("good", 0, 1, 4)
	b.giveBack("broken", b.draw("broken", 0, 3, 4), 0, 1, 2, 3)
	b.pass(time.Second)
	b.ackEach("good", busy.Generation, 0)
	b.live("broken", returnTime/2) // the other's session ends
	b.wantGave(b.draw("broken", 0, 3, 4))
	b.live("broken", returnTime/2+time.Second)
	b.wantGave(b.draw("broken", 0, 3, 4), got{1, 2}, got{2, 2}, got{3, 2})
}

func TestANewLeaderKeepsLastAttemptsFromAnUnprovenMember(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 2})
	busy := b.draw("good", 0, 1, 4)
	b.giveBack("broken", b.draw("broken", 0, 3, 4), 0, 1, 2, 3)
	b.failover()
	for range 4 {
		b.pass(time.Second)
		b.wantGave(b.draw("broken", 0, 3, 4))
	}
	b.ackEach("good", busy.Generation, 0)
	b.wantGave(b.draw("good", 0, 3, 4), got{1, 2}, got{2, 2}, got{3, 2})
}
