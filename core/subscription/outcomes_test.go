package subscription

import (
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestOnlyASingleFailingMessageFailsAlone(t *testing.T) {
	for _, failing := range []model.Offset{1, 2} {
		b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
		var log testLog
		for range 30 {
			log.end += 5
			b.handleFor(time.Second, log, 100, func(o model.Offset) bool { return o >= failing })
		}
		if got := b.described().Cursors[0].Progress.FailsAlone; got != (failing == 1) {
			t.Errorf("with %d failing messages, FailsAlone is %t", failing, got)
		}
	}
}

func TestTheLastMessageToRecoverDoesNotFailAlone(t *testing.T) {
	b := controlBench(t, 1, model.SubscriptionSettings{Mode: model.ModeShared})
	var log testLog
	for range 30 {
		log.end += 5
		b.handleFor(time.Second, log, 100, func(o model.Offset) bool { return o >= 2 })
	}
	if r := b.ackEach("a", b.grant("a", 0).Generation, 1); r.Err != nil {
		t.Fatal(r.Err)
	}
	if b.described().Cursors[0].Progress.FailsAlone {
		t.Error("a message that has only failed together with another one is blamed")
	}
}
