package refmodel

import (
	"cmp"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// positions are the messages of one partition that a request names.
type positions struct {
	partition  int
	upTo       int
	offsets    []int
	deliveries []uint64 // by index in offsets
}

func (p positions) end() int { return max(p.upTo, slices.Max(append([]int{-1}, p.offsets...))+1) }

func (p positions) distinct() []int { return slices.Compact(slices.Sorted(slices.Values(p.offsets))) }

// group sorts a request's messages by partition, in the order of their first mention.
func group(upTo, offsets []call.PartitionOffset, deliveries []uint64) (named []positions, all []model.Partition) {
	for i, o := range slices.Concat(upTo, offsets) {
		at := slices.Index(all, o.Partition)
		if at < 0 {
			at, named, all = len(all), append(named, positions{partition: int(o.Partition)}), append(all, o.Partition)
		}
		if p := &named[at]; i < len(upTo) {
			p.upTo = max(p.upTo, int(o.Offset))
		} else if p.offsets = append(p.offsets, int(o.Offset)); i < len(deliveries) {
			p.deliveries = append(p.deliveries, deliveries[i])
		}
	}
	return named, all
}

// accepts is the fence for acks.
func (d *sub) accepts(id model.MemberID, g model.Generation, p int) bool {
	return (d.shared() || d.partitions[p].owner == id) && g >= d.partitions[p].fence && g <= d.generation
}

// checkDelivered returns the possible outcomes of naming messages in an ack or an ordered nack.
// An outcome is a code, a reason, or nil for success.
func (s *step) checkDelivered(d *sub, name model.MemberID, g model.Generation, named positions) []any {
	part, end := &d.partitions[named.partition], named.end()
	switch {
	case !d.accepts(name+suffix(s.caller()), g, named.partition):
		return []any{model.ReasonFenced}
	case end > len(part.messages):
		return []any{model.InvalidArgument}
	case end <= part.delivered || part.inherited ||
		!slices.ContainsFunc(part.messages[:end], func(m message) bool { return !m.acked }):
		return []any{nil}
	case d.settings.KeyOrdered, // the coordinator has looked further than it has delivered
		slices.ContainsFunc(part.messages[end-1:], func(m message) bool { return m.acked || m.maybeAcked }):
		return []any{nil, model.InvalidArgument}
	}
	return []any{model.InvalidArgument}
}

// progressed notes an ack or a nack by a member, if it has a session.
func (s *step) progressed(d *sub, name model.MemberID) *member {
	d.contend()
	return s.renew(d, name+suffix(s.caller()))
}

// ackPart is a set of an ack's partitions that are decided at one moment. As the API says, "Each partition succeeds or
// fails separately": a leave or a seek can come between the partitions, and fence only the later ones.
type ackPart uint8

const (
	validPartitions ackPart = iota
	invalidPartitions
	fencedPartitions
)

func ackPartOf(err *model.Error) ackPart {
	switch {
	case err == nil:
	case err.Code == model.InvalidArgument:
		return invalidPartitions
	case err.Reason == model.ReasonFenced:
		return fencedPartitions
	}
	return validPartitions
}

// ackParts returns the parts that an ack's response has.
func ackParts(c *Call) (parts []ackPart) {
	got, _ := c.Result.(*call.AckCallResult)
	if c.Err != nil || got == nil || len(got.Results) == 0 {
		return []ackPart{ackPartOf(c.Err)}
	}
	for _, result := range got.Results {
		if part := ackPartOf(result.Err); !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}
	return parts
}

func (s *step) ack(q *call.Ack) {
	named, partitions := group(q.UpTo, q.Offsets, nil)
	d := s.needSub(q.Subscription, partitions...)
	if s.refuseIf(len(named) == 0 || d != nil && d.shared() && len(q.UpTo) > 0, model.InvalidArgument); s.refusedEarly() {
		return
	}
	if s.progressed(d, q.Member); d.unknown {
		return
	}
	got, _ := s.Result.(*call.AckCallResult)
	expect(s.Err != nil || len(got.Results) == len(named), "not every partition has a result")
	for i, p := range named {
		err := s.Err
		if err == nil {
			err = got.Results[i].Err
		}
		if ackPartOf(err) != s.ackPart {
			continue
		}
		if expectError(err, s.checkDelivered(d, q.Member, q.Generation, p)...); err != nil {
			continue
		}
		for offset := range p.upTo {
			d.partitions[p.partition].messages[offset].acked = true
		}
		for _, offset := range p.distinct() {
			s.ackInKeyOrder(d, p.partition, offset)
			s.releaseHeldAcks(d) // the next offset may follow one of them
		}
		expectEqual("partition", got.Results[i].Partition, p.partition)
		s.observeCursor(d, p.partition, got.Results[i].Cursor)
	}
}

func (s *step) nack(q *call.Nack) {
	named, partitions := group(nil, q.Offsets, q.Deliveries)
	d := s.needSub(q.Subscription, partitions...)
	s.refuseIf(q.Reject && d != nil && d.settings.MaxAttempts == 0, model.FailedPrecondition)
	if s.refuseIf(len(named) == 0, model.InvalidArgument); s.refusedEarly() {
		return
	}
	m := s.progressed(d, q.Member)
	if s.refuseIf(d.shared() && len(q.Deliveries) != len(q.Offsets), model.InvalidArgument); s.refusedEarly() {
		return
	}
	// Each partition is handled by itself, and the first error is the call's.
	var errors []any
	succeeds := true
	for _, p := range named {
		var outcomes []any
		if d.shared() {
			outcomes = s.nackShared(d, q, p)
		} else {
			outcomes = s.nackOrdered(d, q, m, p)
		}
		if succeeds {
			errors = append(errors, slices.DeleteFunc(slices.Clone(outcomes), func(o any) bool { return o == nil })...)
		}
		succeeds = succeeds && slices.Contains(outcomes, nil)
	}
	if succeeds {
		errors = append(errors, nil)
	}
	if !d.unknown {
		expectError(s.Err, errors...)
	}
}

func (s *step) extend(q *call.ExtendLease) {
	named, partitions := group(nil, q.Offsets, q.Deliveries)
	d := s.needSub(q.Subscription, partitions...)
	if s.refusedEarly() {
		return
	}
	m := s.renew(d, q.Member+suffix(s.caller()))
	s.refuseIf(m == nil, model.ReasonFenced)
	s.refuseIf(d.shared() && len(q.Deliveries) != len(q.Offsets) && len(named) > 0, model.InvalidArgument)
	if len(named) == 0 || len(s.refusals) > 0 && (!d.shared() || len(q.Deliveries) != len(q.Offsets)) {
		s.refused()
		return
	}
	// The call fails only if every partition does. Detached leases need no session.
	ends, mayFail, maySucceed := s.now.add(cmp.Or(q.Extension, d.settings.AckDeadline)), true, false
	for _, p := range named {
		var outcomes []any
		if d.shared() {
			outcomes = s.extendShared(d, q, m, p, ends)
		} else {
			outcomes = s.extendOrdered(d, q, p, ends)
		}
		mayFail = mayFail && slices.Contains(outcomes, any(model.ReasonFenced))
		maySucceed = maySucceed || slices.Contains(outcomes, nil)
	}
	if s.refuseIf(mayFail, model.ReasonFenced); maySucceed {
		s.refusals = append(s.refusals, nil)
	}
	if !d.unknown {
		s.refused()
	}
}
