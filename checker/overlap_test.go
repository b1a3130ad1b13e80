package checker

import "testing"

// overlapped has two pulls at once, whose responses arrive in reverse order.
func overlapped() *book {
	b := filled()
	b.pull(span{1000, 1010}, "m1", 1, 0, 2)
	b.pull(span{1020, 1050}, "m1", 1, 2, 6)
	b.pull(span{1021, 1040}, "m1", 1, 6, 10).Pull.Ahead = true
	return b
}

func TestOverlappingPullsCountInSequenceOrder(t *testing.T) {
	b := overlapped()
	if report := Check(&b.h, b.final); report.Result() != OK {
		t.Error(report)
	}
	b.h.Ops[len(b.h.Ops)-1].Pull.Messages = messages(7, 10)
	if Check(&b.h, b.final).Result() == OK {
		t.Error("a skipped offset passes")
	}
}

func TestAPullMayReturnWhenItsPredecessorArrives(t *testing.T) {
	b := filled()
	b.pull(span{1000, 1010}, "m1", 1, 0, 2)
	ahead := b.pull(span{1021, 1040}, "m1", 1, 4, 8).Pull
	ahead.Ahead = true
	previous := b.pull(span{1040, 1040}, "m1", 1, 2, 4).Pull
	ahead.Sequence, previous.Sequence = previous.Sequence, ahead.Sequence
	b.pull(span{1050, 1060}, "m1", 1, 8, 10)
	if report := Check(&b.h, b.final); report.Result() != OK {
		t.Error(report)
	}
}

func TestAnAckMayFollowOverlappingPullsAtOnce(t *testing.T) {
	b := overlapped()
	b.h.Ops[1].Create.Attempts, b.h.Ops[1].Create.DeadLetters = 2, "dead"
	b.ack(span{1050, 1060}, "m1", 1, 10)
	b.final.Subscriptions = []FinalSubscription{{Subscription: "t/s", Partitions: []Cursor{{0, 10}}}}
	b.final.Drained = true
	if report := Check(&b.h, b.final); report.Result() != OK {
		t.Error(report)
	}
}
