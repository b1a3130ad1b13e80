package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/lease"
	"github.com/tapedeck/tapedeck/core/model"
)

// Apply changes the state by the log's next entry, and returns what happened.
func (s *State) Apply(e *Entry) Outcome {
	s.clock.Move(e.At, e.Untrusted)
	return e.Command.apply(s)
}

func (v *InitCommand) apply(s *State) Outcome {
	if s.subscriptions[v.ID] != nil {
		return Outcome{}
	}
	first := model.FirstGeneration(v.ID)
	sub := &Subscription{id: v.ID, ref: v.Ref, topic: v.Topic, mode: v.Mode, keyed: v.Keyed, born: v.Born,
		generation: first, used: s.clock.Aged, changed: v.Changed}
	for _, cursor := range v.Cursors {
		sub.partitions = append(sub.partitions, Partition{cursor: cursor, fence: first, leases: lease.NewTable(v.Keyed)})
	}
	s.subscriptions[v.ID] = sub
	return Outcome{}
}

func (v *GrowCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	for sub != nil && uint32(len(sub.partitions)) < v.Partitions {
		sub.partitions = append(sub.partitions, Partition{fence: sub.generation, leases: lease.NewTable(sub.keyed)})
	}
	return Outcome{}
}

func (v *DropCommand) apply(s *State) Outcome {
	if sub := s.subscriptions[v.ID]; sub != nil && v.Version >= sub.born {
		delete(s.subscriptions, v.ID)
		s.dropped = max(s.dropped, v.Version)
		return Outcome{Changes: Changes{ID: v.ID, IsDropped: true}}
	}
	return Outcome{}
}

func (v *MembersCommand) applyWith(s *State, why Reason) Outcome {
	sub := s.use(v.ID)
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	var out Outcome
	for _, l := range v.Lapses {
		_, _ = sub.lapse(l, why, &out) // who is gone is told nothing
	}
	next, raised := sub.generation+1, false
	for _, l := range v.Leaves {
		i, ok := sub.search(l.Member)
		if !ok || sub.members[i].joined != l.Joined {
			continue
		}
		sub.endSession(l.Joined, slices.Contains(v.Died, l.Joined), why, &out)
		sub.members = slices.Delete(sub.members, i, i+1)
		for p := range sub.partitions {
			if part := &sub.partitions[p]; part.owner == l.Member {
				part.owner, part.fence, raised = "", next, true
			}
		}
	}
	if raised {
		sub.generation = next
	}
	for _, j := range v.Joins {
		i, ok := sub.search(j.Member)
		switch {
		case ok:
			sub.members[i].static = j.Static
		case uint32(len(sub.members)) < v.Limit && j.Member != "":
			sub.joins++
			sub.members = slices.Insert(sub.members, i, Member{id: j.Member, static: j.Static, joined: sub.joins})
		}
	}
	return out
}

func (v *AssignCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil || sub.generation != v.Generation {
		return Outcome{}
	}
	next, raised := sub.generation+1, false
	for _, ch := range v.Changes {
		if int(ch.Partition) >= len(sub.partitions) || sub.Member(ch.Owner) == nil {
			continue
		}
		part := &sub.partitions[ch.Partition]
		// A second change in one generation would give it two owners.
		if part.owner == ch.Owner || part.fence == next {
			continue
		}
		part.owner, part.fence, raised = ch.Owner, next, true
	}
	if raised {
		sub.generation = next
	}
	return Outcome{}
}

func (v *AckCommand) apply(s *State) Outcome {
	out := Outcome{Acks: make([][]call.AckResult, 0, len(v.Acks)),
		Refused: make([][]call.RefusedLease, len(v.Acks))}
	for i, a := range v.Acks {
		results := make([]call.AckResult, 0, len(a.Items))
		for _, item := range a.Items {
			result, refused := s.ack(&a, item, v.leasesOf(i, item.Partition), int(v.Limit), v.Partial)
			results, out.Refused[i] = append(results, result), append(out.Refused[i], refused...)
		}
		out.Acks = append(out.Acks, results)
	}
	return out
}

func (s *State) ack(
	a *Ack, item AckItem, leases []AckedLease, limit int, partial bool,
) (call.AckResult, []call.RefusedLease) {
	sub := s.use(a.ID)
	if sub == nil {
		return call.AckResult{Partition: item.Partition, Err: Gone(a.ID)}, nil
	}
	if err := sub.InRange(item.Partition); err != nil {
		return call.AckResult{Partition: item.Partition, Err: err}, nil
	}
	part := &sub.partitions[item.Partition]
	if item.Void || !sub.Accepts(a.Member, a.Generation, item.Partition) {
		return call.AckResult{Partition: item.Partition, Cursor: part.cursor, Err: sub.Fenced(a, item.Partition)}, nil
	}
	if sub.Shared() && item.End() > part.Edge() {
		return call.AckResult{Partition: item.Partition, Cursor: part.cursor, Err: model.Invalid("offsets",
			"partition %d: offset %d was not delivered", item.Partition, item.End()-1)}, nil
	}
	apply := func(item AckItem) *model.Error {
		if partial {
			return part.ackWhatFits(item, limit, sub.keyed)
		}
		return part.ackAllOrNothing(item, limit)
	}
	ackAll := func(item AckItem) *model.Error {
		sub.succeedV7(item)
		if sub.keyed {
			return part.ackInKeyOrder(item, apply)
		}
		return apply(item)
	}
	var err, ended *model.Error
	var refused []call.RefusedLease
	if sub.keyed {
		sub.endStaleLeases(item.Partition, leases)
	}
	switch {
	case len(leases) > 0 && (sub.exactlyOnce.On || leases[0].WhileLeased):
		refused = sub.ackExactlyOnce(item, leases, ackAll)
	case len(leases) > 0 && sub.keyed:
		item.Ahead, ended = part.stillLeased(leases)
		err = ackAll(item)
	default:
		err = ackAll(item)
	}
	return call.AckResult{Partition: item.Partition, Cursor: part.cursor, Err: cmp.Or(err, ended)}, refused
}

// ack takes an item in whole.
func (p *Partition) ack(item AckItem) {
	p.cursor = max(p.cursor, item.Next)
	p.acked.dropBelow(p.cursor)
	p.acked.AddAll(item.Ahead, p.cursor)
	p.settle()
}

// Accepts is the fence: whether a member may ack what a pull in this generation
// delivered. The generation cannot be one that has not been yet.
func (s *Subscription) Accepts(m model.MemberID, g model.Generation, p model.Partition) bool {
	part := &s.partitions[p]
	return m != "" && (part.owner == m || s.Shared()) && g >= part.fence && g <= s.generation
}

// InRange returns an error unless the partition exists.
func (s *Subscription) InRange(p model.Partition) *model.Error {
	if int(p) < len(s.partitions) {
		return nil
	}
	return model.Invalid("partition", "%d does not exist; %s has partitions 0 to %d", p, s.ref, len(s.partitions)-1)
}

// Fenced returns the error for an ack that Accepts has refused.
func (s *Subscription) Fenced(a *Ack, p model.Partition) *model.Error {
	err := s.FencedAt(a.Generation, p)
	if s.partitions[p].owner != a.Member && !s.Shared() {
		err.Message = fmt.Sprintf("partition %d is not assigned to member %q; discard its messages and pull again",
			p, a.Member)
	}
	return err
}

// FencedAt returns the error for a generation that is outside a partition's valid ones.
func (s *Subscription) FencedAt(g model.Generation, p model.Partition) *model.Error {
	err := model.Reasoned(model.FailedPrecondition, model.ReasonFenced, 0,
		"partition %d: generation %d is below the fence %d; discard the delivered messages and pull again",
		p, g, s.partitions[p].fence)
	if g > s.generation {
		err.Message = fmt.Sprintf("partition %d: generation %d was never issued; the current one is %d", p, g, s.generation)
	}
	err.Expected = uint64(s.generation)
	return err
}

func (v *SeekCommand) apply(s *State) Outcome {
	sub := s.use(v.ID)
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	for _, to := range v.To {
		if err := sub.InRange(to.Partition); err != nil {
			return Outcome{Err: err}
		}
	}
	sub.generation++
	out := Outcome{Generation: sub.generation, Changes: Changes{ID: v.ID, Seeked: v.To}}
	for _, to := range v.To {
		part := &sub.partitions[to.Partition]
		for _, l := range part.leases.Reset() {
			out.Unfinished = append(out.Unfinished, DeliveredMessage{Place{to.Partition, l.From}, l.Delivery})
		}
		*part = Partition{cursor: to.Offset, owner: part.owner, fence: sub.generation, letters: part.letters,
			frontier: to.Offset, nack: part.nack, returned: part.returned, leases: part.leases, logStart: part.logStart,
			givenUp: part.givenUp.below(to.Offset)}
		if part.letters.move != nil {
			part.letters.move.Void = true
		}
	}
	return out
}

func (v *SkipCommand) apply(s *State) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	var out Outcome
	for _, to := range v.To {
		if int(to.Partition) >= len(sub.partitions) {
			continue
		}
		part := &sub.partitions[to.Partition]
		if to.Offset > part.cursor {
			out.Skipped = append(out.Skipped, call.Range{Partition: to.Partition, From: part.cursor, To: to.Offset})
			part.cursor = to.Offset
			part.settle()
		}
	}
	return out
}

func (v *LapseCommand) applyWith(s *State, why Reason) Outcome {
	sub := s.subscriptions[v.ID]
	if sub == nil {
		return Outcome{Err: Gone(v.ID)}
	}
	out := Outcome{Lapses: make([]*model.Error, len(v.Lapses)), Ended: make([]bool, len(v.Lapses))}
	repeated, full := sub.noteNack(v)
	for i, l := range v.Lapses {
		switch {
		case repeated[l.Partition]:
			out.Ended[i] = true
		case full[l.Partition]:
			out.Lapses[i] = tooManyFailed(l.Partition, l.Limit)
		default:
			out.Ended[i], out.Lapses[i] = sub.lapse(l, why, &out)
		}
	}
	return out
}

// lapse counts that a message came back, unless it is acked, or was counted since
// the lapse was proposed: then ended.
func (s *Subscription) lapse(l Lapse, why Reason, out *Outcome) (ended bool, err *model.Error) {
	if err := s.InRange(l.Partition); err != nil {
		return false, err
	}
	part := &s.partitions[l.Partition]
	if part.fence != l.Fence {
		return false, s.FencedAt(l.Fence, l.Partition)
	}
	attempts := part.Attempts(l.Offset)
	wereGivenBack := why.Budget > 0 && attempts < l.Before // the breaker has closed since the proposal
	if !part.IsAcked(l.Offset) && attempts != l.Before && !wereGivenBack {
		return true, nil
	}
	at := Place{l.Partition, l.Offset}
	why = s.judge(at, l.Offset < part.exemptTo, why)
	if !s.fail(at, int(l.Limit), why, out) {
		return false, tooManyFailed(l.Partition, l.Limit)
	}
	return false, nil
}

// fail records the failure of a message that is not acked, and counts an attempt unless it is excused.
// False: there is no room.
func (s *Subscription) fail(at Place, limit int, why Reason, out *Outcome) bool {
	p, o := &s.partitions[at.Partition], at.Offset
	if p.IsAcked(o) {
		return true
	}
	if p.Failure(o) == nil {
		if len(p.failed) >= limit {
			return false
		}
		p.failed = slices.Insert(p.failed, p.FailedAt(o), Failure{offset: o})
	}
	f := p.Failure(o)
	if why.excused {
		f.excused += min(1, math.MaxUint32-f.excused)
	} else {
		f.attempts += min(1, math.MaxUint32-f.attempts)
		f.notBefore = 0
	}
	// A late failure must not revive a message that was given up.
	isGivenUp := f.cause > CauseRejected && why.Attempts > 0
	if !isGivenUp {
		f.record(why)
	}
	out.Changes.addFailure(s.id, FailureChange{Place: at, UsesAttempt: !why.excused, EndsDelay: !why.excused,
		HasNewCause: !isGivenUp, At: why.at})
	p.returned++
	p.extension.To = min(p.extension.To, o)
	p.exemptTo = min(p.exemptTo, o)
	return true
}

func tooManyFailed(p model.Partition, limit uint32) *model.Error {
	return model.Reasoned(model.ResourceExhausted, model.ReasonThrottled, HolesRetry,
		"partition %d: the limit of %d messages awaiting redelivery is reached; acknowledge some of them first", p, limit)
}

// Gone returns the error for a subscription that is not in the state.
func Gone(id model.SubscriptionID) *model.Error {
	return model.Errorf(model.NotFound, "the subscription (id %d) was deleted", id)
}

// HolesRetry is the time until what lies between acks is likely acked.
const HolesRetry = time.Second
