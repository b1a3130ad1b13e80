package workload

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/session"
	"github.com/tapedeck/tapedeck/internal/testkit/handlerorder"
)

// finishedCall is a handler's success in a subscription that keeps an order.
type finishedCall struct {
	handlerorder.Call
	generation model.Generation
}

// noteUnguarded remembers the messages that went to a member without handovers. Its late ack can cover another
// member's; see world.MemberWithoutHandover.
func (c *Client) noteUnguarded(q call.Client, result call.ClientResult) {
	pulled, ok := result.(*call.PullResult)
	if !ok || pulled == nil || c.hasHandovers {
		return
	}
	for _, r := range pulled.Ranges {
		for offset := r.From; offset < r.To; offset++ {
			c.run.unguarded[message{q.(*call.Pull).Subscription, r.Partition, offset}] = true
		}
	}
}

func (c *consumer) noteCall(d *session.Delivery, succeeded bool) {
	order := c.orderOf(d)
	if !succeeded || !order.IsOrdered {
		return
	}
	now := c.run.World.Loop.Now
	c.run.calls[c.ref] = append(c.run.calls[c.ref], finishedCall{
		generation: d.Generation,
		Call: handlerorder.Call{Member: c.name, Partition: uint32(d.Partition), Key: order.Key,
			Offset: uint64(d.Offset), Start: now, End: now, Succeeded: true},
	})
}

// checkNewestValues fails if a key went back without repeating all that followed. The subscriptions are drained.
func (r *Runner) checkNewestValues() {
	for _, ref := range r.Refs {
		if len(r.calls[ref]) == 0 {
			continue
		}
		lastSeek := r.lastSeeks(ref)
		letters := r.deadLetters(ref)
		var calls []handlerorder.Call
		for _, c := range r.calls[ref] {
			m := message{ref, model.Partition(c.Partition), model.Offset(c.Offset)}
			// Retention, compaction and dead-lettering take messages that were to come again.
			stored, isRetained := r.finalMessage(m)
			if c.generation >= lastSeek(m.partition) && !r.unguarded[m] && isRetained && !letters[stored.Payload] {
				calls = append(calls, c.Call)
			}
		}
		if len(calls) > 0 {
			r.probe("newest values checked")
		}
		if violations := handlerorder.Regressions(calls); len(violations) > 0 {
			r.World.Violate("a key ends with its newest value", "%s: %v", ref, violations[0])
			return
		}
	}
}

// lastSeeks returns a function that gives the generation of the last seek of each of a subscription's partitions.
func (r *Runner) lastSeeks(ref string) func(model.Partition) model.Generation {
	generations := map[model.Partition]model.Generation{}
	for i := range r.Recorder.History.Ops {
		op := &r.Recorder.History.Ops[i]
		if op.Seek == nil || op.Seek.Subscription != ref {
			continue
		}
		if op.Outcome == checker.OutcomeUnknown {
			return func(p model.Partition) model.Generation { return r.World.Invariants.LastSeek(ref, p) }
		}
		for _, c := range op.Seek.Cursors {
			generations[c.Partition] = max(generations[c.Partition], op.Seek.Generation)
		}
	}
	return func(p model.Partition) model.Generation { return generations[p] }
}

// finalMessage returns a message of the final logs, unless it was removed.
func (r *Runner) finalMessage(m message) (checker.LogMessage, bool) {
	topic, _, _ := model.SplitRef("subscription", m.ref)
	for _, l := range r.Final.Logs {
		if l.Topic != topic || l.Partition != m.partition {
			continue
		}
		i, found := slices.BinarySearchFunc(l.Messages, m.offset, func(kept checker.LogMessage, o model.Offset) int {
			return cmp.Compare(kept.Offset, o)
		})
		if found {
			return l.Messages[i], true
		}
	}
	return checker.LogMessage{}, false
}

// deadLetters returns the payloads in a subscription's dead-letter topic.
func (r *Runner) deadLetters(ref string) map[uint64]bool {
	payloads := map[uint64]bool{}
	for i := range r.World.Opts.Work {
		for _, l := range r.Final.Logs {
			if r.workRef(i) != ref || l.Topic != graveyard(i) {
				continue
			}
			for _, m := range l.Messages {
				payloads[m.Payload] = true
			}
		}
	}
	return payloads
}
