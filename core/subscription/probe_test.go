package subscription

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/breaker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// testLog is partition 0 as a gateway sees it. key is nil without key order.
type testLog struct {
	end model.Offset
	key func(model.Offset) string
}

// pullFrom makes the rounds of one pull as a gateway does: it reads spare messages, and repeats a round that got none.
func (b *bench) pullFrom(log testLog, m model.MemberID, want uint32) (d *call.Delivered) {
	b.Helper()
	for range 16 {
		g := b.grant(m, 0)
		req := &call.Deliver{Target: target(), Member: m, Generation: g.Generation, Messages: min(want, g.Room)}
		read := uint32(0)
		for i := 0; i < len(g.Ranges) && read < req.Messages; i++ {
			r := g.Ranges[i]
			for o := r.From; o < min(cmp.Or(r.To, log.end), log.end) && read < req.Messages+1000; o++ {
				if slices.ContainsFunc(g.Acked, func(a call.Range) bool { return a.From <= o && o < a.To }) {
					continue
				}
				read++
				if k := len(req.Ranges) - 1; k >= 0 && req.Ranges[k].To == o {
					req.Ranges[k].To++
				} else {
					req.Ranges = append(req.Ranges, span(0, o, o+1))
				}
				if log.key != nil {
					req.Keys = append(req.Keys, keyHash(log.key(o)))
				}
			}
		}
		if log.key == nil && read > 0 {
			req.Ends = at(0, log.end)
		}
		d = must[*call.Delivered](b, req)
		if read == 0 || len(d.Ranges) > 0 {
			break
		}
	}
	return d
}

// handleFor runs one consumer, and returns the good messages that it has acked and the number of its failed calls.
func (b *bench) handleFor(span time.Duration, log testLog, want uint32, isGood func(model.Offset) bool,
) (good, bad int) {
	b.Helper()
	const step = 125 * time.Millisecond
	for range span / step {
		d := b.pullFrom(log, "a", want)
		var acks, nacks []model.Offset
		for _, m := range gave(d) {
			if isGood(m.offset) {
				acks = append(acks, m.offset)
			} else {
				nacks = append(nacks, m.offset)
			}
		}
		if len(acks) > 0 {
			b.ackEach("a", d.Generation, acks...)
		}
		if len(nacks) > 0 {
			b.giveBack("a", d, 0, nacks...)
		}
		good += len(acks)
		bad += len(nacks)
		b.pass(step)
	}
	return good, bad
}

func isNever(model.Offset) bool { return false }

// openBreaker returns a subscription whose first messages have opened the breaker, and a log with a key for each.
func openBreaker(t *testing.T, keyed bool, messages model.Offset) (*bench, testLog) {
	s := sharedWithBreaker(0)
	s.KeyOrdered = keyed
	b, log := controlBench(t, 1, s), testLog{end: messages}
	if keyed {
		log.key = func(o model.Offset) string { return fmt.Sprint(o) }
	}
	b.handleFor(1500*time.Millisecond, log, breaker.Threshold, isNever)
	b.wantBreaker(call.BreakerOpen, breaker.Budget)
	return b, log
}

func TestGoodMessagesAmongBadOnesAreFound(t *testing.T) {
	for _, c := range []struct {
		name          string
		from, to, end model.Offset // of the good messages, and of the log
	}{
		{"behind a burst", 300, 400, 400},
		{"behind half a window", 5000, 5100, 5100},
		{"between two bursts", 300, 320, 620},
	} {
		for _, keyed := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, ", keyed ", keyed), func(t *testing.T) {
				b, log := openBreaker(t, keyed, c.end)
				isGood, good := func(o model.Offset) bool { return c.from <= o && o < c.to }, 0
				for waited := 0; good < int(c.to-c.from); waited++ {
					if waited == 30 {
						t.Fatalf("%d good messages in 30 s", good)
					}
					n, _ := b.handleFor(time.Second, log, 500, isGood)
					good += n
				}
			})
		}
	}
}

// They have failed in an outage, and only probes can tell them from the bad ones.
func TestFailedGoodMessagesAreFound(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		b, log := controlBench(t, 1, sharedWithBreaker(0)), testLog{end: 200}
		b.handleFor(3*time.Second, log, 200, isNever)
		b.wantBreaker(call.BreakerOpen, breaker.Budget)
		if failsOver {
			b.failover()
		}
		if good, _ := b.handleFor(30*time.Second, log, 200, func(o model.Offset) bool { return o >= 180 }); good != 20 {
			t.Errorf("%d of 20 good messages; after a failover: %t", good, failsOver)
		}
	}
}

func TestAGoodMessageAmongFailedOnesIsFoundAfterALongOutage(t *testing.T) {
	b, log := controlBench(t, 1, sharedWithBreaker(0)), testLog{end: 40}
	b.handleFor(2*time.Minute, log, 40, isNever)
	if good, _ := b.handleFor(25*time.Second, log, 40, func(o model.Offset) bool { return o == 7 }); good != 1 {
		t.Fatal("the good message still waits")
	}
}

func TestProbesArePacedAndSlowDownWhenAllHaveBeenTried(t *testing.T) {
	b, log := openBreaker(t, false, 60)
	if _, calls := b.handleFor(10*time.Second, log, 100, isNever); calls < 30 || calls > 50 {
		t.Fatalf("%d probes in the first 10 s; want 3 to 5 a second", calls)
	}

	b, log = openBreaker(t, false, breaker.Threshold)
	b.handleFor(20*time.Second, log, 100, isNever)
	if _, calls := b.handleFor(30*time.Second, log, 100, isNever); calls < 10 || calls > 15 {
		t.Fatalf("%d probes in 30 s; want one of each message in 10 s", calls)
	}
}

func TestTheBreakerDeadLettersOnlyAMessageThatBlocksAnother(t *testing.T) {
	const keys = breaker.Threshold
	for messages, wantBudget := range map[model.Offset]uint32{keys: breaker.Budget, 2 * keys: breaker.Budget - 1} {
		s := sharedWithBreaker(5)
		s.KeyOrdered = true
		b := benchWithDeadLetterTopic(t, 1, s)
		log := testLog{end: messages, key: func(o model.Offset) string { return fmt.Sprint(o % keys) }}
		for i := 0; i < 90 && b.described().Health.Breaker.BudgetLeft == breaker.Budget; i++ {
			b.handleFor(time.Second, log, keys, isNever)
		}
		b.wantBreaker(call.BreakerOpen, wantBudget)
	}
}

func TestTheBreakerKeepsTheLastMessageOfAPartition(t *testing.T) {
	for end, wantBudget := range map[model.Offset]uint32{1: breaker.Budget, 2: breaker.Budget - 1} {
		b := benchWithDeadLetterTopic(t, breaker.Threshold, model.SubscriptionSettings{CircuitBreaker: model.On,
			MaxAttempts: 5})
		for i := 0; i < 600 && b.described().Health.Breaker.BudgetLeft == breaker.Budget; i++ {
			g := b.grant("a", 0)
			for _, r := range g.Ranges {
				d := must[*call.Delivered](b, &call.Deliver{Target: target(), Member: "a", Generation: g.Generation,
					Ranges: []call.Range{span(r.Partition, 0, 1)}, Ends: at(r.Partition, end)})
				if len(d.Ranges) > 0 {
					must[*call.Acked](b, &call.NackCursors{Target: target(), Member: "a", Generation: g.Generation,
						Offsets: at(r.Partition, 0)})
				}
			}
			b.pass(time.Second)
		}
		b.wantBreaker(call.BreakerOpen, wantBudget)
	}
}

func benchWithDeadLetterTopic(t *testing.T, partitions int, s model.SubscriptionSettings) *bench {
	s.DeadLetterTopic = "dead"
	b := controlBench(t, partitions, s)
	b.Cat.PutTopic(&model.Topic{ID: 2, Name: "dead", Partitions: []model.GroupID{deadGroup}})
	return b
}

func TestFailuresLeaveRoomInTheWindowForProbes(t *testing.T) {
	s := sharedWithBreaker(0)
	s.MaxInFlightMember = state.MaxFailed
	b, log := controlBench(t, 1, s), testLog{end: 2 * state.MaxFailed}
	b.giveBack("a", b.draw("a", 0, trippingWindow, log.end), 0, offsets(0, trippingWindow)...)
	if got := gave(b.pullFrom(log, "a", 100)); len(got) != 0 {
		t.Fatalf("given %v", got)
	}
	b.pass(2 * time.Second)
	isLast := func(o model.Offset) bool { return o == log.end-1 }
	if good, _ := b.handleFor(2*time.Second, log, 1, isLast); good != 1 {
		t.Fatal("the newest message was not probed")
	}
}

func TestSecondOutageUsesNoAttemptsInASearch(t *testing.T) {
	b, log := controlBench(t, 1, sharedWithBreaker(5)), testLog{end: 2000}
	b.handleFor(3*time.Second, log, 10, isNever)
	isFirst := true
	b.handleFor(20*time.Second, log, 100, func(model.Offset) bool {
		defer func() { isFirst = false }()
		return isFirst
	})
	b.wantBreaker(call.BreakerOpen, breaker.Budget)
	if got := b.attemptsOf(0, 1000); got != 0 {
		t.Fatalf("%d attempts", got)
	}
}
