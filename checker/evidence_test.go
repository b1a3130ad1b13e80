package checker

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// exhaust delivers offset 4 until its attempts are used.
func (b *book) exhaust(subscription string, at Moment) {
	for i := range Moment(3) {
		start := at + 2000*i
		b.give(span{start, start + 10}, "m1", uint64(start), 4, 5, uint32(1+i)).Pull.Subscription = subscription
	}
}

// sharingDeadLetters has two subscriptions that give up the same message, and its letters.
func sharingDeadLetters(letters int) *book {
	b := work(false)
	other := *b.h.Ops[1].Create
	other.Subscription = "t/other"
	b.op(span{500, 510}, Op{Create: &other})
	b.exhaust("t/s", 1000)
	b.exhaust("t/other", 10_000)
	b.grave(slices.Repeat([]uint64{104}, letters)...)
	return b
}

func TestVerdictsRestOnEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		make    func() *book
		verdict string
		want    Result
	}{
		"a dead-letter topic is shared": {func() *book { return sharingDeadLetters(2) }, DeadLetterTwice, OK},
		"it has one letter too many":    {func() *book { return sharingDeadLetters(3) }, DeadLetterTwice, Failed},
		"the dead letters were not read": {func() *book {
			b := work(false)
			b.give(span{900, 910}, "m1", 1, 0, 10, 1)
			return b.done(7000, 4)
		}, LostMessage, Undecided},
		"a message is lost in the first line of a log": {func() *book {
			b := work(false)
			b.give(span{900, 910}, "m1", 1, 0, 10, 1)
			rest := b.final.Logs[0]
			rest.Messages = rest.Messages[5:]
			b.final.Logs[0].Messages = b.final.Logs[0].Messages[:5]
			b.final.Logs = append(b.final.Logs, rest)
			b.grave()
			return b.done(7000, 4)
		}, LostMessage, Failed},
		"messages are acked that were never delivered": {func() *book {
			b := work(false)
			b.give(span{900, 910}, "m1", 1, 0, 5, 1)
			b.grave()
			return b.done(7000, 10)
		}, LostMessage, Failed},
		"an unknown filter leaves messages out": {func() *book {
			b := work(true)
			b.h.Ops[1].Create.Filtered = true
			b.give(span{900, 910}, "m1", 1, 3, 4, 1)
			b.ackOne(span{920, 930}, "m1", 3)
			b.grave()
			b.final.Drained = true
			return b
		}, LostMessage, OK},
		"two deliveries have no IDs": {func() *book {
			b := work(false)
			b.give(span{900, 910}, "m1", 0, 0, 1, 1)
			b.give(span{920, 930}, "m2", 0, 0, 1, 2)
			return b
		}, TwoHolders, Undecided},
		"two owners have no generations": {func() *book {
			b := filled()
			b.pull(span{900, 910}, "m1", 0, 0, 1)
			b.pull(span{920, 930}, "m2", 0, 0, 1)
			return b
		}, TwoOwners, Undecided},
		"one pull has a shared message twice": {func() *book {
			b := work(false)
			pull := b.give(span{900, 910}, "m1", 1, 0, 1, 1).Pull
			pull.Messages = append(pull.Messages, pull.Messages...)
			return b
		}, TwoHolders, Failed},
		"a seek to the end passes later messages": {func() *book {
			b := &book{}
			b.seek(span{0, 1}, TargetLatest, 1, 2)
			b.publish(span{10, 11}, "k", 100, 0)
			b.log(0, 1)
			return b
		}, SeekWrong, Failed},
		"a created partition has no final log": {func() *book {
			b := filled().drained()
			b.h.Ops[0].Create.Partitions = 2
			return b
		}, UnseenMessage, Undecided},
	} {
		t.Run(name, func(t *testing.T) {
			b := c.make()
			report := Check(&b.h, b.final)
			if v, _ := report.Get(c.verdict); v.Result != c.want || report.Result() != c.want {
				t.Errorf("want %s %s, got %s", c.verdict, c.want, report)
			}
		})
	}
}

func TestProducerZeroIsWrittenAndRead(t *testing.T) {
	for _, hasProducer := range []bool{false, true} {
		b := &book{}
		b.publish(span{0, 1}, "k", 100, 0).Publish.HasProducer = hasProducer
		b.log(0, 1).Messages[0].HasProducer = hasProducer
		var file bytes.Buffer
		if err := Write(&file, &b.h, b.final); err != nil {
			t.Fatal(err)
		}
		h, final, err := Read(&file)
		if err != nil {
			t.Fatal(err)
		}
		if h.Ops[0].Publish.HasProducer != hasProducer || final.Logs[0].Messages[0].HasProducer != hasProducer {
			t.Errorf("HasProducer was %v; read %+v and %+v", hasProducer, h.Ops[0].Publish, final.Logs)
		}
	}
}

// Write omits sequence 0, so only a file without any sequence lacks the field.
func TestAProducerNeedsSequences(t *testing.T) {
	for second, want := range map[model.Sequence]string{1: "", 0: `line 2: field "publish.sequence" is missing`} {
		b := &book{}
		b.produce(span{0, 1}, 1, 0, 100, 0)
		b.produce(span{2, 3}, 1, second, 101, 1)
		var file bytes.Buffer
		if err := Write(&file, &b.h, b.final); err != nil {
			t.Fatal(err)
		}
		_, _, err := Read(&file)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("second sequence %d: got %v, want %q", second, err, want)
		}
	}
}
