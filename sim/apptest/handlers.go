package apptest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/testkit/handlerorder"
	"github.com/tapedeck/tapedeck/sim"
)

// handlerLog records the handler calls of the test's Go clients, and delays them during the fault SlowHandlers.
type handlerLog struct {
	slow loss

	mu    sync.Mutex
	delay time.Duration                   // of the latest SlowHandlers
	calls map[string][]*handlerorder.Call // by subscription
	// members has the names of all members that were observed.
	members map[member]bool
}

func newMember(subscription, name string) member {
	return member{subscription: subscription, name: model.MemberID(name)}
}

func (f injection) slowHandlers() {
	f.handlers.mu.Lock()
	f.handlers.delay = f.After
	f.handlers.mu.Unlock()
	f.holdLoss(&f.handlers.slow)
}

// observeHandler is a clienthook.HandlerObserver.
func (c *Cluster) observeHandler(ctx context.Context, h clientinfo.HandlerCall) func(int, bool) {
	l := &c.handlers
	calls := l.begin(h, c.log.now())
	// A member has a key until it has settled the message, or until the handler's context ends.
	isOpen := slices.Repeat([]bool{true}, len(calls))
	end := func(i int) {
		if isOpen[i] {
			isOpen[i] = false
			calls[i].End = c.log.now()
		}
	}
	stopWatching := context.AfterFunc(ctx, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i := range calls {
			end(i)
		}
	})
	if l.slow.strike() {
		l.mu.Lock()
		delay := l.delay
		l.mu.Unlock()
		sleep(ctx, delay)
	}
	nackedKeys := map[string]bool{}
	return func(i int, isAcked bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		// An ack behind a nack of its key has no effect.
		nackedKeys[calls[i].Key] = nackedKeys[calls[i].Key] || !isAcked
		calls[i].Succeeded = !nackedKeys[calls[i].Key]
		end(i)
		if !slices.Contains(isOpen, true) {
			stopWatching()
		}
	}
}

// begin returns a call for each message, and keeps those that have an order.
func (l *handlerLog) begin(h clientinfo.HandlerCall, now time.Duration) (calls []*handlerorder.Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls == nil {
		l.calls = map[string][]*handlerorder.Call{}
		l.members = map[member]bool{}
	}
	l.members[newMember(h.Subscription, h.Member)] = true
	for _, m := range h.Messages {
		c := &handlerorder.Call{Member: h.Member, Partition: m.Partition, Key: m.Key, Offset: m.Offset, Start: now, End: now}
		calls = append(calls, c)
		if m.KeepsOrder {
			l.calls[h.Subscription] = append(l.calls[h.Subscription], c)
		}
	}
	return calls
}

// checkHandlers checks the order that the handlers have seen, where docs/reference/delivery.md promises one.
func (c *Cluster) checkHandlers(s scope, final checker.Final) {
	l := &c.handlers
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, subscription := range slices.Sorted(maps.Keys(l.calls)) {
		if !s.covers(subscription) {
			continue
		}
		use := l.inspectUse(subscription, c.history.checked.Ops)
		if use.hasOtherAcks {
			// The only Go handler can be that of the fault Rebalance, which is no part of the application.
			if use.hasObservedAcks {
				s.skipped["handler order of "+subscription] = "another kind of client acks its messages"
			}
			continue
		}
		var calls []handlerorder.Call
		for _, call := range l.calls[subscription] {
			calls = append(calls, *call)
		}
		violations := handlerorder.Overlaps(calls)
		if final.Drained && !use.skipsMessages && !hasLostMessages(subscription, final) {
			for i := range calls {
				calls[i].End = calls[i].Start // a batch can ack its messages in any order
			}
			violations = append(violations, handlerorder.Regressions(calls)...)
		}
		if len(violations) > 0 {
			c.fail(sim.SafetyBroken, "the handlers of %s saw a wrong order: %v", subscription, violations[0])
		}
	}
}

// subscriptionUse says which checks of the handlers' order apply.
type subscriptionUse struct {
	// The acks of observed members, and of others. With the latter, no check applies.
	hasObservedAcks, hasOtherAcks bool
	skipsMessages                 bool // a message that was to come again may not have, because of a seek or a dead letter
}

func (l *handlerLog) inspectUse(subscription string, ops []checker.Op) (use subscriptionUse) {
	for i := range ops {
		switch op := &ops[i]; {
		case subject(op) != subscription || op.Outcome == checker.OutcomeRefused:
		case op.Create != nil:
			use.skipsMessages = use.skipsMessages || op.Create.DeadLetters != ""
		case op.Seek != nil:
			use.skipsMessages = true
		case op.Ack != nil && l.members[newMember(subscription, string(op.Ack.Member))]:
			use.hasObservedAcks = true
		case op.Ack != nil:
			use.hasOtherAcks = true
		}
	}
	return use
}

// hasLostMessages reports whether retention or compaction has removed messages of a subscription's topic.
func hasLostMessages(subscription string, final checker.Final) bool {
	return slices.ContainsFunc(final.Logs, func(log checker.FinalLog) bool {
		return strings.HasPrefix(subscription, log.Topic+"/") && uint64(len(log.Messages)) < uint64(log.HighWatermark)
	})
}
