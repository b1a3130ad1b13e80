package state

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/internal/loss"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file counts the messages that retention deletes before they are acknowledged; see core/internal/loss.
// Counting moves no cursor. A pull does that, so that its consumer learns of the range.

// LossCommand records a log start for subscriptions of the partition's topic.
type LossCommand struct {
	Start   Place
	Readers []LossReader
}

// LossReader is a subscription in a LossCommand.
type LossReader struct {
	ID     model.SubscriptionID
	AtMost bool // the leader knows that a count would be an upper bound
}

func (*LossCommand) Kind() Kind { return KindLoss }

// Code implements wire.Coder.
func (v *LossCommand) Code(c *wire.Codec) {
	codePlace(c, &v.Start)
	wire.Slice(c, &v.Readers, func(c *wire.Codec, r *LossReader) {
		wire.Uint(c, &r.ID)
		c.Bool(&r.AtMost)
	})
}

func (v *LossCommand) apply(s *State) (out Outcome) {
	for _, reader := range v.Readers {
		sub := s.subscriptions[reader.ID]
		if sub == nil || sub.InRange(v.Start.Partition) != nil {
			continue
		}
		part := &sub.partitions[v.Start.Partition]
		from := max(part.cursor, part.logStart)
		part.logStart = max(part.logStart, v.Start.Offset)
		lost := part.unhandled(from, part.logStart)
		if len(lost) == 0 {
			continue
		}
		event := loss.Event{Reader: "subscription " + sub.ref, Topic: sub.topic, Partition: v.Start.Partition,
			From: lost[0].From, To: lost[len(lost)-1].To, Count: lost.Within(0, NoEnd)}
		event.AtMost = reader.AtMost || part.hasLeaseIn(lost) || loss.MayHaveGap(event.From, event.To)
		sub.losses.Add(&event, s.clock.Aged)
		out.Losses = append(out.Losses, event)
	}
	return out
}

// unhandled returns the offsets of [from, to) that are neither acknowledged nor safe in a dead letter.
func (p *Partition) unhandled(from, to model.Offset) Intervals {
	if from >= to {
		return nil
	}
	handled := slices.Clone(p.acked)
	if mv := p.letters.move; mv != nil && !mv.Void {
		for _, x := range mv.Offsets() {
			handled.Add(x)
		}
	}
	for l := range p.leases.All() {
		if l.State == lease.Held { // its ack only waits for an earlier message of its key
			handled.Add(Interval{l.From, l.To})
		}
	}
	return handled.Holes(from, to)
}

// hasLeaseIn reports whether a member of a shared subscription holds one of some messages, and may yet handle it.
func (p *Partition) hasLeaseIn(messages Intervals) bool {
	for l := range p.leases.All() {
		if messages.Within(l.From, l.To) > 0 {
			return true
		}
	}
	return false
}

// hasLosses reports whether a snapshot of the subscription needs codeLosses.
func (s *Subscription) hasLosses() bool {
	return s.discardedBySkip > 0 || slices.ContainsFunc(s.partitions, func(p Partition) bool { return p.logStart > 0 })
}

// codeLosses codes fields of snapshot format 14.
func (s *Subscription) codeLosses(c *wire.Codec) {
	s.losses.Code(c)
	wire.Uint(c, &s.discardedBySkip)
	for p := range s.partitions {
		wire.Uint(c, &s.partitions[p].logStart)
	}
}
