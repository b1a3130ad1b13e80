package subscription

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/group"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// queuePulls starts one waiting pull for each of n members.
func (b *bench) queuePulls(n int, messages uint32) (refs []group.Ref) {
	for i := range n {
		refs = append(refs, b.Call(&call.Grant{Target: target(), Member: model.MemberID(fmt.Sprint("w", i)),
			MaxMessages: messages, Wait: time.Second}))
		b.Settle()
	}
	return refs
}

func (b *bench) wantAdmitted(refs []group.Ref, want int) {
	b.Helper()
	for i, ref := range refs {
		if _, answered := b.Answers[ref]; answered != (i < want) {
			b.Fatalf("pull %d answered: %t; want the first %d answered", i, answered, want)
		}
	}
}

func (b *bench) lease(m model.MemberID, want uint32, read call.Range, keys ...uint32) *call.Delivered {
	b.Helper()
	return must[*call.Delivered](b, &call.Deliver{Target: target(), Member: m, Generation: b.view().Generation,
		Messages: want, Ranges: []call.Range{read}, Keys: keys})
}

func TestPullsAreAdmittedForKnownMessages(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	refs := b.queuePulls(8, 10)
	b.wantAdmitted(refs, 1)
	b.lease("w0", 10, span(0, 0, 30))
	b.wantAdmitted(refs, 3)
	b.lease("w1", 10, span(0, 10, 30))
	b.wantAdmitted(refs, 3)
	b.Advance(250 * time.Millisecond) // w2 never reports its read
	b.wantAdmitted(refs, 4)
	must[*call.Empty](b, &call.Leave{Target: target(), Member: "w3"})
	b.wantAdmitted(refs, 5)
}

func TestQueuedPullsDoNotAllReadWhenTheirWaitEnds(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	refs := b.queuePulls(8, 10)
	b.Advance(900 * time.Millisecond) // admits w1 to w3, one per reservation timeout
	b.lease("w3", 10, span(0, 0, 10))
	b.Advance(100 * time.Millisecond)
	for i, ref := range refs[6:] { // w5 replaces w4, whose wait is over too
		if g := b.granted(ref); len(g.Ranges) > 0 {
			t.Errorf("w%d reads %v beside w5", i+6, g.Ranges)
		}
	}
}

func TestPullsWaitWhileTheWindowIsFull(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	d := b.draw("a", 0, state.MaxFailed, 2*state.MaxFailed)
	refs := b.queuePulls(3, 10)
	b.wantAdmitted(refs, 0)
	b.ackEach("a", d.Generation, 0)
	b.wantAdmitted(refs, 1)
}

func TestPullScansPastABusyKey(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{KeyOrdered: true})
	b.draw("a", 0, 1, 1, "busy")
	b.grant("b", 0)
	keys := append(slices.Repeat([]uint32{keyHash("busy")}, 999), keyHash("other"))
	b.wantGave(b.lease("b", 1, span(0, 1, 1001), keys...), got{1000, 1})
}

func TestStaleReadDoesNotBypassADelay(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{})
	b.grant("b", 0)
	b.giveBack("a", b.draw("a", 0, 1, 2), time.Minute, 0)
	b.wantGave(b.lease("b", 2, span(0, 0, 2)), got{1, 1})
}

// A worker pulls once or several times. It crashes before any ack if it then holds the
// poison message, which must be the only one to use up its attempts.
func TestCrashExhaustsOnlyThePoisonMessage(t *testing.T) {
	for name, settings := range map[string]model.SubscriptionSettings{
		"ordered": {}, "shared": {Mode: model.ModeShared}, "keyed": {Mode: model.ModeShared, KeyOrdered: true},
	} {
		for _, tc := range []struct {
			poison model.Offset
			pulls  int
		}{{0, 3}, {57, 3}, {57, 1}} {
			t.Run(fmt.Sprint(name, tc), func(t *testing.T) {
				settings.MaxAttempts, settings.DeadLetterTopic = 3, "dead"
				b := configured(t, 1, settings)
				crashes := b.crashOn(tc.poison, tc.pulls)
				var exhausted []model.Offset
				for _, f := range b.machine().state.Subscription(b.nextID).Partition(0).Failed() {
					if f.Attempts() >= 3 {
						exhausted = append(exhausted, f.Offset())
					}
				}
				if !slices.Equal(exhausted, []model.Offset{tc.poison}) || crashes > 5 {
					t.Fatalf("after %d crashes these offsets have no attempt left: %v", crashes, exhausted)
				}
			})
		}
	}
}

// crashOn consumes 100 messages until nothing is delivered and returns the number of crashes.
func (b *bench) crashOn(poison model.Offset, pulls int) (crashes int) {
	for sequence := uint64(0); ; {
		var held []model.Offset
		for range pulls {
			sequence++
			for _, g := range gave(b.draw("w", sequence, 100, 100, "x", "y", "z")) {
				held = append(held, g.offset)
			}
		}
		switch {
		case len(held) == 0:
			return crashes
		case slices.Contains(held, poison):
			crashes, sequence = crashes+1, 0
			b.Advance(model.DefaultSessionTimeout)
			b.Settle()
		default:
			b.ackEach("w", b.view().Generation, held...)
		}
	}
}

func TestNackedMessagesAreNotIsolated(t *testing.T) {
	b := sharedBench(t, 1, model.SubscriptionSettings{MaxAttempts: 2, DeadLetterTopic: "dead"})
	b.giveBack("a", b.draw("a", 0, 2, 2), time.Second, 0, 1)
	b.Advance(time.Second)
	b.wantGave(b.draw("a", 0, 2, 2), got{0, 2}, got{1, 2})
}

func TestDescribeNamesTheLimit(t *testing.T) {
	expire := func(b *bench) { b.Advance(model.DefaultSessionTimeout); b.Settle() }
	ackOdd := func(b *bench) {
		d := b.draw("a", 0, 300, 300)
		for o := model.Offset(1); o < 300; o += 2 {
			b.ackEach("a", d.Generation, o)
		}
	}
	for _, mode := range []model.Mode{model.ModeOrdered, model.ModeShared} {
		for name, tc := range map[string]struct {
			settings model.SubscriptionSettings
			prepare  func(*bench)
		}{
			"max_in_flight":            {settings: model.SubscriptionSettings{MaxInFlight: 3}},
			"max_in_flight_per_member": {settings: model.SubscriptionSettings{MaxInFlightMember: 3}},
			"partition_window":         {settings: model.SubscriptionSettings{MaxInFlightMember: 2 * state.MaxFailed}},
			"acked_ranges":             {prepare: func(b *bench) { b.machine().config.MaxAhead = 2; ackOdd(b) }},
			"coordinator_state":        {prepare: func(b *bench) { b.machine().config.StateBytes = 1; ackOdd(b) }},
			"isolation": {model.SubscriptionSettings{MaxAttempts: 2, DeadLetterTopic: "dead"},
				func(b *bench) { b.draw("a", 0, 5, 5); expire(b) }},
		} {
			if tc.settings.Mode = mode; name == "partition_window" && mode == model.ModeOrdered {
				continue
			}
			b := configured(t, 1, tc.settings)
			check := func(want string) {
				t.Helper()
				text := must[*call.Description](b, &call.Describe{Target: target()}).Cursors[0].Waits
				if prefix, _, _ := strings.Cut(text, ":"); prefix != want {
					t.Errorf("mode %v, %s: got %q, want %q", mode, name, text, want)
				}
			}
			if b.Advance(time.Second); tc.prepare != nil {
				tc.prepare(b)
			}
			b.draw("a", 0, state.MaxFailed, state.MaxFailed)
			if refusesAcks := name == "acked_ranges" || name == "coordinator_state"; refusesAcks {
				check("limit " + name) // although deliveries go on
			} else {
				check("")
			}
			b.Advance(time.Second)
			check("limit " + name)
			b.seek(0, 0)
			check("")
		}
	}
}

func TestSharedGrantCoversTheDemandOfAllMembers(t *testing.T) {
	b := newBench(t, 1)
	b.settings.Mode = model.ModeShared
	b.create()
	grant := func(m model.MemberID) *call.Granted {
		return must[*call.Granted](b, &call.Grant{Target: target(), Member: m, MaxMessages: 2})
	}
	g := grant("a")
	b.wantRanges(g.Ranges, span(0, 0, 2))
	b.deliver("a", g.Generation, 0, span(0, 1, 2))
	b.deliver("a", g.Generation, 0, span(0, 0, 1))
	b.wantRanges(grant("b").Ranges, span(0, 2, 8))

	o := offered{Range: span(0, 10, 0), taken: []call.Range{span(0, 11, 15), span(0, 17, 18)}}
	if o.limit(3); o.To != 17 || len(o.taken) != 1 {
		t.Errorf("three available messages end at %d, around %v", o.To, o.taken)
	}
}
