package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// SkipMessageCommand gives up on messages, for an operator or for a BreakerV7. Unless it discards
// them, it only marks them as exhausted, and the usual steps then move them to the dead letters.
type SkipMessageCommand struct {
	ID        model.SubscriptionID
	At        Place
	Cause     Cause // CauseSkipped or CauseBreaker
	Discard   bool
	IsCounted bool // a discard, from cluster version 7 on
	// IsRecorded adds discarded messages to the given-up ones, from cluster version 8 on.
	IsRecorded bool
	By         string
	LastError  string           // from the leader's note
	Fence      model.Generation // for the breaker, whose judgment a seek or another owner makes void

	// An operator's range, as in call.SkipDelivery. It has lastErrors instead of lastError.
	End        model.Offset
	Messages   Intervals
	LastErrors []HandlerError // ascending
}

// HandlerError is a consumer's last error for a message.
type HandlerError struct {
	Offset model.Offset
	Text   string
}

func skipFields() tagged.Fields[Command] {
	const name = "skipping a range of messages"
	end := func(c Command) *model.Offset { return &c.(*SkipMessageCommand).End }
	messages := func(c Command) *Intervals { return &c.(*SkipMessageCommand).Messages }
	lastErrors := func(c Command) *[]HandlerError { return &c.(*SkipMessageCommand).LastErrors }
	codeErrors := func(c *wire.Codec, list *[]HandlerError) {
		wire.Slice(c, list, func(c *wire.Codec, e *HandlerError) {
			wire.Uint(c, &e.Offset)
			wire.String(c, &e.Text)
		})
	}
	return tagged.Of(
		tagged.Value(1, name, compat.V7, end, wire.Uint[model.Offset]),
		tagged.List(2, name, compat.V7, messages, codeIntervals),
		tagged.List(3, name, compat.V7, lastErrors, codeErrors),
		tagged.Value(40, "counting discarded messages", compat.V7,
			func(c Command) *bool { return &c.(*SkipMessageCommand).IsCounted }, (*wire.Codec).Bool),
		isRecordedField(41, func(c Command) *bool { return &c.(*SkipMessageCommand).IsRecorded }),
	)
}

func (*SkipMessageCommand) Kind() Kind { return KindSkipMessage }

// Code implements wire.Coder.
func (v *SkipMessageCommand) Code(c *wire.Codec) {
	wire.Uint(c, &v.ID)
	codePlace(c, &v.At)
	if v.Cause.code(c); v.Cause <= CauseRejected {
		c.Fail(fmt.Errorf("a message cannot be skipped with cause %d", v.Cause))
	}
	c.Bool(&v.Discard)
	wire.String(c, &v.By)
	wire.String(c, &v.LastError)
	wire.Uint(c, &v.Fence)
}

func (v *SkipMessageCommand) apply(s *State) Outcome {
	sub := s.use(v.ID)
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	if err := sub.InRange(v.At.Partition); err != nil {
		return Outcome{Err: err}
	}
	if v.End != 0 {
		return v.applyRange(sub)
	}
	part, offset := &sub.partitions[v.At.Partition], v.At.Offset
	if part.IsAcked(offset) {
		return Outcome{Err: model.Errorf(model.FailedPrecondition,
			"offset %d of partition %d is already acknowledged or dead-lettered", offset, v.At.Partition)}
	}
	if v.Discard && part.isBeingDeadLettered(offset) {
		return Outcome{Err: model.Errorf(model.FailedPrecondition, "offset %d of partition %d cannot be discarded, "+
			"because its dead letter is already being written; repair the dead-letter topic, or seek past the message",
			offset, v.At.Partition)}
	}
	if v.Cause == CauseBreaker {
		if part.fence != v.Fence || part.Failure(offset) == nil || !sub.breaker.force() {
			return Outcome{Err: model.Errorf(model.Aborted, "the circuit breaker's judgment is outdated")}
		}
	} else {
		sub.revoke(v.At.Partition, offset)
	}
	return v.giveUp(sub, []model.Offset{offset}, []HandlerError{{offset, v.LastError}})
}

// applyRange passes over the messages that need no skip, so an operator can repeat it.
func (v *SkipMessageCommand) applyRange(sub *Subscription) Outcome {
	if err := v.CheckRange(); err != nil {
		return Outcome{Err: err}
	}
	part := &sub.partitions[v.At.Partition]
	offsets := v.Remaining(part)
	// Each message stays in the state until its dead letter is stored.
	if waiting := sub.countSkipped(); !v.Discard && waiting+len(offsets) > call.MaxSkipRange {
		return Outcome{Err: model.Errorf(model.FailedPrecondition, "%d skipped messages of %s still wait for their "+
			"dead letters, and at most %d may; repeat the skip when they are stored", waiting, sub.ref, call.MaxSkipRange)}
	}
	if len(offsets) > 0 {
		sub.revoke(v.At.Partition, offsets...)
	}
	// Without a consumer, the cursor would stop at the first offset that has no message for the subscription.
	part.acked.AddAll(v.Messages.Holes(v.At.Offset, v.End), part.cursor)
	part.settle()
	return v.giveUp(sub, offsets, v.LastErrors)
}

// CheckRange returns an error unless the messages ascend within the range, and are not too many.
func (v *SkipMessageCommand) CheckRange() *model.Error {
	end, count := v.At.Offset, model.Offset(0)
	for _, x := range v.Messages {
		isInOrder := end <= x.From && x.From < x.To && x.To <= v.End
		if !isInOrder || x.To-x.From > call.MaxSkipRange-count {
			return model.Invalid("range", "must ascend and have at most %d offsets", call.MaxSkipRange)
		}
		end = x.To
		count += x.To - x.From
	}
	return nil
}

// Remaining returns the offsets of the range that the command would change, in ascending order.
func (v *SkipMessageCommand) Remaining(part *Partition) (offsets []model.Offset) {
	for _, x := range v.Messages {
		for o := x.From; o < x.To; o++ {
			f := part.Failure(o)
			isMarked := !v.Discard && f != nil && f.cause == CauseSkipped
			if !isMarked && !part.IsAcked(o) && !part.isBeingDeadLettered(o) {
				offsets = append(offsets, o)
			}
		}
	}
	return offsets
}

// countSkipped counts the messages that an operator has skipped, and whose dead letters are not stored yet.
func (s *Subscription) countSkipped() (count int) {
	for p := range s.partitions {
		for i := range s.partitions[p].failed {
			if s.partitions[p].failed[i].cause == CauseSkipped {
				count++
			}
		}
	}
	return count
}

// giveUp discards unacknowledged messages, or marks them as exhausted. Both lists ascend.
func (v *SkipMessageCommand) giveUp(sub *Subscription, offsets []model.Offset, errors []HandlerError) (out Outcome) {
	part := &sub.partitions[v.At.Partition]
	var all Intervals
	for _, o := range offsets {
		all.Add(Interval{o, o + 1})
	}
	for _, x := range all {
		out.Skipped = append(out.Skipped, call.Range{Partition: v.At.Partition, From: x.From, To: x.To})
	}
	if v.IsCounted {
		sub.discardedBySkip += uint64(len(offsets))
	}
	if v.IsRecorded {
		sub.recordGivenUp(v.At.Partition, all)
	}
	if v.Discard {
		part.acked.AddAll(all, part.cursor)
		part.settle()
		return out
	}
	for _, o := range offsets {
		if part.Failure(o) == nil {
			part.failed = slices.Insert(part.failed, part.FailedAt(o), Failure{offset: o})
		}
		f := part.Failure(o)
		f.cause = v.Cause
		f.skippedBy = v.By
		f.notBefore = 0
		i, hasError := slices.BinarySearchFunc(errors, o, func(e HandlerError, o model.Offset) int {
			return cmp.Compare(e.Offset, o)
		})
		if hasError {
			f.text = errors[i].Text
		}
		out.Changes.addFailure(v.ID, FailureChange{Place: Place{v.At.Partition, o}, EndsDelay: true})
	}
	return out
}

// revoke ends the leases of messages without using an attempt, so that their members go on. Leases of ordered mode
// are not replicated, so there the partition gets a new fence, as after a seek.
func (s *Subscription) revoke(p model.Partition, offsets ...model.Offset) {
	part := &s.partitions[p]
	if !s.Shared() {
		s.generation++
		part.fence = s.generation
		part.exemptTo = 0
		return
	}
	for _, o := range offsets {
		s.recordEnded(p, part.leases.Revoke(o))
	}
}
