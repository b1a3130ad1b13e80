package checker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tapedeck/tapedeck/core/model"
)

// This file judges message IDs: a partition stores an ID once within the window, and drops a message only for an ID
// that it has stored.

// ambiguousID is the ID of a payload that was sent with different IDs, or with and without one.
const ambiguousID int32 = -1

// id returns the ID of a publish's only message, or "".
func (p *Publish) id() string {
	if len(p.Messages) != 1 {
		return ""
	}
	return p.Messages[0].ID
}

// mayBeRepeat reports whether the offset of an acknowledged publish may be that of another message with its ID.
func (p *Publish) mayBeRepeat() bool { return p.Duplicate && p.id() != "" }

// hidesID reports whether a message with an ID shares its operation with others.
func (p *Publish) hidesID() bool {
	return len(p.Messages) > 1 && slices.ContainsFunc(p.Messages, func(m Published) bool { return m.ID != "" })
}

// storedID returns the interned ID under which a slot's message was deduplicated, or 0 or ambiguousID.
func (j *judge) storedID(p *part, s *slot) int32 {
	m := j.lookup(p.topicID, s.payload)
	if m == nil {
		return 0
	}
	mayBeCopy := s.ackOp == noOp && p.topic.republished(s.payload) > 0
	if mayBeCopy {
		return ambiguousID
	}
	return m.id
}

// isWithinWindow reports whether two append times are known, and closer than a window.
func isWithinWindow(first, second model.Wall, window Moment) bool {
	return first != 0 && second != 0 && Moment(second-first) < window
}

func (j *judge) judgeIDs(p *part) {
	latest := map[int32]*slot{}
	for i := range p.list {
		s := &p.list[i]
		id := j.storedID(p, s)
		if id <= 0 {
			continue
		}
		j.checked(Duplicate)
		if first := latest[id]; first != nil && isWithinWindow(first.appended, s.appended, p.topic.idWindow) {
			j.fail(Duplicate, []int32{first.ackOp, s.ackOp}, "%s: offsets %d and %d have one message ID, and are only %v apart",
				p.name, first.offset, s.offset, time.Duration(s.appended-first.appended))
		}
		latest[id] = s
	}
	for _, i := range p.repeats {
		pub := j.h.Ops[i].Publish
		j.checked(LostWrite)
		s := p.at(pub.Offset)
		if s == nil {
			continue // judgeWatermark requires the offset, so it was deleted
		}
		if id := j.storedID(p, s); id != ambiguousID && id != j.intern(pub.id()) {
			j.fail(LostWrite, []int32{i}, "%s: ID %q was dropped as a repeat of offset %d, which has another ID or none",
				p.name, pub.id(), pub.Offset)
		}
	}
}

// idOp is what one operation says of an ID in one partition. It is also the model's state: the latest store.
type idOp struct {
	isStore  bool // otherwise a publish was dropped in favor of the offset
	offset   model.Offset
	appended model.Wall // of a store; 0 if unknown
}

func (op idOp) place() uint64 {
	if op.isStore {
		return 2 * uint64(op.offset)
	}
	return 2*uint64(op.offset) + 1
}

// idModel is one ID in a partition. A repeat gets the offset of the latest store, and stores are a window apart.
func idModel(window Moment) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return idOp{} },
		Step: func(state, input, _ any) (bool, any) {
			latest, op := state.(idOp), input.(idOp)
			if !op.isStore {
				return latest.isStore && latest.offset == op.offset, latest
			}
			hasExpired := op.offset > latest.offset && !isWithinWindow(latest.appended, op.appended, window)
			return !latest.isStore || hasExpired, op
		},
		Equal: func(a, b any) bool { return a.(idOp) == b.(idOp) },
		Hash:  func(state any) uint64 { return state.(idOp).place() },
		DescribeOperation: func(input, _ any) string {
			op := input.(idOp)
			if op.isStore {
				return fmt.Sprintf("store the ID at %d", op.offset)
			}
			return fmt.Sprintf("the ID is at %d", op.offset)
		},
		DescribeState: func(state any) string { return fmt.Sprintf("latest offset %d", state.(idOp).offset) },
	}
}

// linearIDs checks each ID of a partition as a register. It returns nothing for a partition without IDs.
func (j *judge) linearIDs(search *search, p *part) []Linear {
	var ids []int32 // in order of first mention
	byID := map[int32][]porcupine.Operation{}
	add := func(id int32, op porcupine.Operation) {
		if byID[id] == nil {
			ids = append(ids, id)
		}
		byID[id] = append(byID[id], op)
	}
	isStored := map[model.Offset]bool{}
	for i := range p.list {
		s := &p.list[i]
		id := j.storedID(p, s)
		if id <= 0 {
			continue
		}
		m := j.lookup(p.topicID, s.payload)
		if m.firstCall == Open {
			continue // a phantom write
		}
		isStored[s.offset] = true
		add(id, porcupine.Operation{ClientId: j.clientOf(m.op), Call: int64(m.firstCall),
			Return: int64(min(s.ackBy, s.known)), Input: idOp{isStore: true, offset: s.offset, appended: s.appended}})
	}
	for _, i := range p.repeats {
		op := &j.h.Ops[i]
		pub := op.Publish
		id := j.intern(pub.id())
		if !isStored[pub.Offset] { // nobody has read the message, or it cannot be told from a copy
			isStored[pub.Offset] = true
			add(id, porcupine.Operation{Call: math.MinInt64, Return: int64(op.Return),
				Input: idOp{isStore: true, offset: pub.Offset}})
		}
		called := op.Call
		if pub.writer().exists { // a retry gets the answer to its first attempt
			called = j.lookup(p.topicID, pub.Messages[0].Payload).firstCall
		}
		add(id, porcupine.Operation{ClientId: int(op.Client), Call: int64(called), Return: int64(op.Return),
			Input: idOp{offset: pub.Offset}})
	}
	if len(ids) == 0 {
		return nil
	}
	o := Linear{Name: p.name + " message IDs"}
	for _, id := range ids {
		search.check(&o, idModel(p.topic.idWindow), byID[id])
	}
	return []Linear{o}
}

// readIDWindow keeps the shortest window of a topic's creations.
func (t *topic) readIDWindow(c *Create) {
	window := cmp.Or(c.IDWindow, Moment(model.DefaultIDWindow))
	if t.idWindow == 0 || window < t.idWindow {
		t.idWindow = window
	}
}
