package subscription

import (
	"fmt"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestSuspectsDoNotOvertakeTheCursor(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		t.Run(fmt.Sprint("keyed=", keyed), func(t *testing.T) {
			b := configured(t, 1, model.SubscriptionSettings{
				Mode: model.ModeShared, KeyOrdered: keyed, MaxAttempts: 2, DeadLetterTopic: "dead"})
			b.giveBack("a", b.draw("a", 0, 3, 3, "x", "y", "z"), time.Second, 0)
			b.Advance(model.DefaultSessionTimeout) // offsets 1 and 2 become suspects
			b.Settle()
			b.wantGave(b.draw("b", 0, 3, 3, "x", "y", "z"), got{0, 2})
			b.wantGave(b.draw("c", 0, 3, 3, "x", "y", "z"), got{1, 2})
		})
	}
}

func TestRepeatedCrashesIsolateAMessageBeforeItsLastAttempt(t *testing.T) {
	b := configured(t, 1, model.SubscriptionSettings{Mode: model.ModeShared, MaxAttempts: 15, DeadLetterTopic: "dead"})
	for attempt := range uint32(maxSharedCrashes) {
		b.wantGave(b.draw("a", 0, 2, 2), got{0, attempt + 1}, got{1, attempt + 1})
		b.Advance(model.DefaultSessionTimeout)
		b.Settle()
	}
	b.wantGave(b.draw("a", 0, 2, 2), got{0, maxSharedCrashes + 1})
	b.wantGave(b.draw("b", 0, 2, 2), got{1, maxSharedCrashes + 1})
}

func TestAShareGroupIsolatesEveryLastAttempt(t *testing.T) {
	b := configured(t, 1, model.SubscriptionSettings{
		Mode: model.ModeShared, ShareGroup: "g", MaxAttempts: 2, DeadLetterTopic: "dead"})
	b.giveBack("a", b.draw("a", 0, 3, 3), time.Second, 0, 1)
	b.Advance(model.DefaultSessionTimeout) // offset 2 becomes a suspect
	b.Settle()

	b.wantGave(b.draw("b", 0, 5, 5), got{2, 2})
	b.wantGave(b.lease("b", 5, span(0, 0, 5))) // it holds the suspect
	// A member that holds a nacked message's last attempt gets more.
	b.wantGave(b.draw("c", 0, 5, 5), got{0, 2})
	b.wantGave(b.lease("c", 5, span(0, 0, 5)), got{1, 2})
	b.wantGave(b.lease("c", 5, span(0, 0, 5)), got{3, 1}, got{4, 1})
}
