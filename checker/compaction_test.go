package checker

import (
	"slices"
	"testing"

	"github.com/tapedeck/tapedeck/core/model"
)

// compactedBook is filled, with one key, after compaction has removed the given offsets.
func compactedBook(removed ...model.Offset) *book {
	b := filled()
	b.h.Ops[0].Create.Compacted = true
	log := &b.final.Logs[0]
	log.Messages = slices.DeleteFunc(log.Messages, func(m LogMessage) bool { return slices.Contains(removed, m.Offset) })
	return b
}

func (b *book) message(offset int) *Published { return &b.h.Ops[2+offset].Publish.Messages[0] }

// redrivenBook is work, whose dead letter of offset 4 was republished so many times.
func redrivenBook(copies int, only string) *book {
	b := work(false)
	b.h.Ops[1].Create.Redriven, b.h.Ops[1].Create.Attempts = true, 1
	b.give(span{1000, 1010}, "m1", 1, 4, 5, 1)
	log := b.log(0, 10+model.Offset(copies))
	for i := range copies {
		log.Messages[10+i].Payload, log.Messages[10+i].Only = 104, only
	}
	b.grave(104)
	return b
}

// repeatWithout2 adds a pull of [2, 5) above the cursor, and its repetition that lacks offset 2.
func repeatWithout2(b *book) *book {
	b.pull(span{1000, 1001}, "m1", 1, 0, 2).Pull.Sequence = 1
	b.pull(span{1010, 1011}, "m1", 1, 2, 5).Pull.Sequence = 2
	b.pull(span{1020, 1021}, "m1", 1, 3, 5).Pull.Sequence = 2
	return b
}

func TestCompactionAndRedriveAreNoViolations(t *testing.T) {
	for name, build := range map[string]func() *book{
		"replaced messages": func() *book { return compactedBook(0, 1, 2) },
		"a fetch and a pull over a gap": func() *book {
			b := compactedBook(0, 1, 2)
			b.fetch(span{1000, 1001}, 3, 6, 10).Fetch.Offset = 0
			b.pull(span{1010, 1011}, "m1", 1, 3, 6)
			return b
		},
		"a repeated pull without its compacted first message": func() *book { return repeatWithout2(compactedBook(2)) },
		"an expired tombstone": func() *book {
			b := compactedBook(0, 1)
			b.message(0).Key, b.message(1).Key, b.message(1).Tombstone = "gone", "gone", true
			return b
		},
		"one copy of a dead letter": func() *book { return redrivenBook(1, "t/s") },
	} {
		b := build()
		if report, _ := CheckAll(&b.h, b.final, DefaultBudget); report.Result() == Failed {
			t.Errorf("%s: %s", name, report)
		}
	}
}

func init() {
	planted = append(planted, []struct {
		verdict string
		name    string
		make    func() *book
	}{
		{LostWrite, "compaction removes the only message of a key", func() *book {
			b := compactedBook(0)
			b.message(0).Key = "single"
			return b
		}},
		{LostWrite, "a deleted key returns", func() *book {
			b := compactedBook(1)
			b.message(0).Key, b.message(1).Key, b.message(1).Tombstone = "gone", "gone", true
			return b
		}},
		{LostWrite, "a private copy replaces the latest value", func() *book {
			b := redrivenBook(1, "t/s")
			b.h.Ops[0].Create.Compacted = true
			b.final.Logs[0].Messages = b.final.Logs[0].Messages[10:]
			return b
		}},
		{Gap, "a fetch passes over a message that compaction kept", func() *book {
			b := compactedBook(0, 1)
			b.fetch(span{1000, 1001}, 3, 6, 10).Fetch.Offset = 0
			return b
		}},
		{NonMonotonic, "a repeated pull lacks a message that compaction kept", func() *book {
			return repeatWithout2(compactedBook(5))
		}},
		{Duplicate, "a dead letter is redriven twice", func() *book { return redrivenBook(2, "") }},
		{Unwanted, "a copy for another subscription", func() *book {
			b := redrivenBook(1, "t/other")
			b.give(span{1100, 1110}, "m1", 2, 10, 11, 1).Pull.Messages[0].Payload = 104
			return b
		}},
	}...)
}
