package checker

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// ackedOutOfOrder has an ordered subscription whose first member got [0, 6), and acked 0, 1 and 3.
func ackedOutOfOrder() *book {
	b := filled()
	b.pull(span{1000, 1010}, "m1", 1, 0, 6)
	b.ackOne(span{1020, 1030}, "m1", 0, 1, 3).Ack.Cursor = 2
	return b
}

func TestOrderedSubscriptionWithSingleAcks(t *testing.T) {
	later := span{1100, 1110}
	takeOver := func(b *book, offsets ...model.Offset) {
		pull := b.pull(later, "m2", 2, 0, 0).Pull
		for _, offset := range offsets {
			pull.Messages = append(pull.Messages, messages(offset, offset+1)...)
		}
	}
	for name, c := range map[string]struct {
		then func(*book)
		want string
	}{
		"the next member gets the rest": {func(b *book) { takeOver(b, 2, 4, 5) }, ""},
		"the member restarts at its cursor": {func(b *book) {
			b.pull(later, "m1", 1, 2, 3)
			b.pull(span{1120, 1130}, "m1", 1, 4, 8)
		}, ""},
		"an ack without a response took effect": {func(b *book) {
			b.ackOne(span{1040, Open}, "m1", 2)
			takeOver(b, 4, 5)
		}, ""},
		"the first unacked message is left out": {func(b *book) { takeOver(b, 4, 5) }, SkippedMessage},
		"a later unacked message is left out":   {func(b *book) { takeOver(b, 2, 5) }, SkippedMessage},
		"an acked message returns":              {func(b *book) { takeOver(b, 2, 3, 4) }, Redelivered},
		"deliveries go back to the middle":      {func(b *book) { b.pull(later, "m1", 1, 5, 6) }, NonMonotonic},
		"the cursor goes back":                  {func(b *book) { b.describe(later, 1, 10) }, CursorBack},
		"the cursor passes an unacked message":  {func(b *book) { b.ackOne(later, "m1", 4).Ack.Cursor = 5 }, SkippedMessage},
		"so does the final cursor": {func(b *book) {
			b.final.Subscriptions = []FinalSubscription{{Subscription: "t/s", Partitions: []Cursor{{0, 4}}}}
		}, SkippedMessage},
		"the former owner acks": {func(b *book) {
			takeOver(b, 2)
			b.ackOne(span{1120, 1130}, "m1", 4).Ack.Cursor = 2
		}, StaleAck},
		"an ack outlasts a seek": {func(b *book) {
			b.seek(span{1040, 1050}, TargetEarliest, 0, 2)
			takeOver(b, 0, 1, 2, 4)
		}, SkippedMessage},
	} {
		b := ackedOutOfOrder()
		c.then(b)
		report, _ := CheckAll(&b.h, b.final, DefaultBudget)
		isWanted := func(v Verdict) bool { return v.Name == c.want }
		if (c.want == "" && report.Result() != OK) || (c.want != "" && !slices.ContainsFunc(report.Failures(), isWanted)) {
			t.Errorf("%s: want %q, got %s", name, c.want, report)
		}
	}
}

func TestLineClaimsNoMissingVerdict(t *testing.T) {
	b := filled()
	report := Check(&b.h, b.final)
	report.Verdicts = slices.DeleteFunc(report.Verdicts, func(v Verdict) bool {
		return v.Name == Duplicate || v.Name == KeyMoved
	})
	if line := report.Line(); line != "durable ok · ordered partly checked" {
		t.Errorf("got %s", line)
	}
	if line := (Report{}).Line(); line != "nothing was checked" {
		t.Errorf("an empty report: %s", line)
	}
}
