package checker

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

func (b *book) open(s span, name string, id model.ProducerID, epoch model.Epoch) *Op {
	return b.op(s, Op{OpenProducer: &OpenProducer{Name: name, Fence: true, Topic: "t", Producer: id, Epoch: epoch}})
}

func (b *book) create(s span, topic string) *Op {
	return b.op(s, Op{Create: &Create{Topic: topic, Partitions: 1}})
}

func (b *book) drop(s span, topic string) *Op { return b.op(s, Op{Delete: &Delete{Topic: topic}}) }

func (b *book) told(s span, topic string) *Op {
	return b.op(s, Op{DescribeTopic: &DescribeTopic{Topic: topic}})
}

func (b *book) missing(s span, topic string) *Op {
	op := b.told(s, topic)
	op.Outcome, op.Reason = OutcomeRefused, ReasonNotFound
	return op
}

// written is a book in which producer 1 wrote sequences 0 and 1 of epoch 1 to
// offsets 0 and 1. It ends before 100.
func written() *book {
	b := &book{}
	b.produce(span{0, 1}, 1, 0, 100, 0)
	b.produce(span{10, 11}, 1, 1, 101, 1)
	b.log(0, 2)
	return b
}

// rightly are histories of producers and names that some order explains.
var rightly = map[string]func() *book{
	"a retry is told of its message": func() *book {
		b := written()
		b.produce(span{100, 110}, 1, 1, 101, 1).Publish.Duplicate = true
		return b
	},
	"an epoch is fenced, and writes while that goes on": func() *book {
		b := written()
		b.open(span{100, 200}, "p", 1, 2)
		b.produce(span{120, 130}, 1, 2, 102, 2)
		b.produce(span{210, 220}, 2, 0, 103, 3)
		b.log(0, 4)
		return b
	},
	"a newer epoch goes on where the older one was": func() *book {
		b := written()
		b.produce(span{100, 110}, 2, 5, 102, 2)
		b.produce(span{120, 130}, 2, 6, 103, 3)
		b.log(0, 4)
		return b
	},
	"a retry of what was sent in two places of the sequence": func() *book {
		b := written()
		early := b.produce(span{100, 101}, 1, 5, 102, 0)
		early.Outcome, early.Reason = OutcomeRefused, "SEQUENCE_GAP"
		b.produce(span{110, 120}, 2, 0, 102, 2).Outcome = OutcomeUnknown
		b.produce(span{130, 140}, 2, 0, 102, 2).Publish.Duplicate = true
		b.produce(span{150, 160}, 2, 1, 103, 3)
		b.log(0, 4)
		return b
	},
	"a cursor that retention moved, and no final log": func() *book {
		b := &book{}
		b.op(span{0, 1}, Op{Create: &Create{Subscription: "t/s"}})
		b.ack(span{10, 11}, "m", 1, 5)
		b.describe(span{20, 21}, 9, 0).Describe.Partitions[0].LogStart = 9
		return b
	},
	"messages that nobody has read, and no final log": func() *book {
		b := &book{}
		b.publish(span{0, 1}, "", 100, 0)
		b.publish(span{2, 3}, "", 101, 1).Outcome = OutcomeUnknown
		b.fetch(span{10, 11}, 0, 1, 2)
		return b
	},
	"what retention took is no gap": func() *book {
		b := &book{}
		b.produce(span{0, 1}, 1, 0, 100, 0)
		b.produce(span{20, 21}, 1, 2, 102, 2)
		b.log(2, 3)
		return b
	},
	"a topic's life": func() *book {
		b := &book{}
		b.missing(span{0, 1}, "x")
		b.create(span{10, 20}, "x")
		b.told(span{12, 13}, "x")
		b.drop(span{30, 40}, "x")
		b.told(span{31, 39}, "x")
		b.missing(span{41, 42}, "x")
		return b
	},
	"a creation of unknown outcome comes late": func() *book {
		b := &book{}
		b.create(span{0, Open}, "x")
		b.missing(span{10, 11}, "x")
		b.told(span{20, 21}, "x")
		return b
	},
	"a deletion of unknown outcome never comes": func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		b.drop(span{10, Open}, "x")
		b.told(span{20, 21}, "x")
		return b
	},
	"a deletion succeeds after many of unknown outcome": func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		for i := range Moment(30) {
			b.drop(span{10 + i, Open}, "x")
		}
		b.drop(span{50, 51}, "x")
		b.missing(span{60, 61}, "x")
		return b
	},
	"a subscription goes with its topic": func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		b.op(span{2, 3}, Op{Create: &Create{Subscription: "x/s"}})
		b.drop(span{10, 11}, "x")
		op := b.op(span{20, 21}, Op{Describe: &Describe{Subscription: "x/s"}})
		op.Outcome, op.Reason = OutcomeRefused, ReasonNotFound
		return b
	},
	"openings at a time": func() *book {
		b := &book{}
		b.open(span{0, 10}, "p", 1, 4)
		b.open(span{5, 15}, "p", 1, 1)
		b.open(span{20, 21}, "p", 1, 7)
		b.open(span{20, 21}, "q", 2, 1)
		return b
	},
}

// wrongly are histories of producers and names that no order explains; the object
// at fault is named.
var wrongly = map[string]struct {
	object string
	make   func() *book
}{
	"a sequence is left out": {"t/0 producer 1", func() *book {
		b := written()
		b.produce(span{100, 110}, 1, 3, 102, 2)
		b.log(0, 3)
		return b
	}},
	"an epoch writes after its fence": {"t/0 producer 1", func() *book {
		b := written()
		b.open(span{20, 21}, "p", 1, 2)
		b.produce(span{100, 110}, 1, 2, 102, 2)
		b.log(0, 3)
		return b
	}},
	"an epoch writes after a newer one": {"t/0 producer 1", func() *book {
		b := written()
		b.produce(span{100, 110}, 2, 0, 102, 2)
		b.produce(span{100, 110}, 1, 2, 103, 3)
		b.log(0, 4)
		return b
	}},
	"a retry is told of what is not there": {"t/0 producer 1", func() *book {
		b := written()
		l := b.log(0, 2)
		for i := range l.Messages {
			l.Messages[i].Producer, l.Messages[i].Epoch, l.Messages[i].Sequence = 1, 1, model.Sequence(i)
		}
		b.produce(span{100, 110}, 1, 7, 101, 1).Publish.Duplicate = true
		return b
	}},
	"sequences against real time": {"t/0 producer 1", func() *book {
		b := &book{}
		b.produce(span{0, 1}, 1, 1, 101, 1)
		b.produce(span{10, 11}, 1, 0, 100, 0)
		b.log(0, 2)
		return b
	}},
	"told after it was deleted": {"topic x", func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		b.drop(span{10, 11}, "x")
		b.told(span{20, 21}, "x")
		return b
	}},
	"told after one of many deletions succeeded": {"topic x", func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		for i := range Moment(30) {
			b.drop(span{10 + i, Open}, "x")
		}
		b.drop(span{50, 51}, "x")
		b.told(span{60, 61}, "x")
		return b
	}},
	"told before it was made": {"topic x", func() *book {
		b := &book{}
		b.told(span{0, 1}, "x")
		b.create(span{10, 11}, "x")
		return b
	}},
	"missing though it was made": {"topic x", func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		b.missing(span{10, 11}, "x")
		return b
	}},
	"deleted twice": {"topic x", func() *book {
		b := &book{}
		b.create(span{0, 1}, "x")
		b.drop(span{10, 11}, "x")
		b.drop(span{20, 21}, "x")
		return b
	}},
	"a subscription is missing": {"subscription t/s", func() *book {
		b := filled()
		op := b.describe(span{1000, 1001}, 0, 10)
		op.Outcome, op.Reason = OutcomeRefused, ReasonNotFound
		return b
	}},
	"an epoch is given twice": {"producer p", func() *book {
		b := &book{}
		b.open(span{0, 10}, "p", 1, 1)
		b.open(span{5, 15}, "p", 1, 1)
		return b
	}},
	"epochs go back": {"producer p", func() *book {
		b := &book{}
		b.open(span{0, 10}, "p", 1, 2)
		b.open(span{20, 30}, "p", 1, 1)
		return b
	}},
	"a name gets another id": {"producer p", func() *book {
		b := &book{}
		b.open(span{0, 10}, "p", 1, 1)
		b.open(span{20, 30}, "p", 2, 2)
		return b
	}},
	"an id is given to two": {"producer q", func() *book {
		b := &book{}
		b.open(span{0, 10}, "p", 1, 1)
		b.open(span{20, 30}, "q", 1, 1)
		return b
	}},
}

func TestProducersAndNames(t *testing.T) {
	for _, window := range []int{1, 3, 200} {
		budget := Budget{Window: window, Steps: 10_000, Total: 1_000_000}
		for name, make := range rightly {
			b := make()
			if v := CheckLinear(&b.h, b.final, budget).Verdict(); v.Result != OK {
				t.Errorf("%s, windows of %d: %s: %s", name, window, v.Result, v.Detail)
			}
		}
		for name, c := range wrongly {
			b := c.make()
			report := CheckLinear(&b.h, b.final, budget)
			found := false
			for _, o := range report.Objects {
				found = found || o.Name == c.object && o.Result == Failed
			}
			if !found {
				t.Errorf("%s, windows of %d: %+v", name, window, report.Verdict())
				continue
			}
			var picture bytes.Buffer
			err := report.Visualize(&picture, []Annotation{{Tag: "n1", From: 5, To: 9, Text: "crash of n1"}})
			if err != nil || !strings.Contains(picture.String(), "crash of n1") {
				t.Errorf("%s: the picture: %v, %d bytes", name, err, picture.Len())
			}
		}
	}
}

// A budget that is spent is no pass for these models either.
func TestProducersAndNamesWithoutABudget(t *testing.T) {
	for name, make := range rightly {
		b := make()
		if v := CheckLinear(&b.h, b.final, Budget{Window: 200, Steps: 1000, Total: 0}).Verdict(); v.Result != Undecided {
			t.Errorf("%s: %s", name, v.Result)
		}
	}
}
