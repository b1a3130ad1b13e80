package checker

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// inSequenceOrder returns the history as consumers take it in. The response to a pull with Ahead
// counts from the moment that the previous one has arrived too, and is lost if that one is.
func inSequenceOrder(h *History) *History {
	isAhead := func(op Op) bool { return op.Pull != nil && op.Pull.Ahead }
	if !slices.ContainsFunc(h.Ops, isAhead) {
		return h
	}
	type key struct {
		client       ClientID
		subscription string
		member       model.MemberID
		sequence     uint64
	}
	ops, pulls := slices.Clone(h.Ops), map[key][]*Op{}
	var ahead []*Op
	for i := range ops {
		if op, p := &ops[i], ops[i].Pull; p != nil {
			k := key{op.Client, p.Subscription, p.Member, p.Sequence}
			if pulls[k] = append(pulls[k], op); p.Ahead && op.done() {
				ahead = append(ahead, op)
			}
		}
	}
	slices.SortStableFunc(ahead, func(a, b *Op) int { return int(a.Pull.Sequence - b.Pull.Sequence) })
	for _, op := range ahead {
		p := op.Pull
		var previous *Op
		for _, other := range pulls[key{op.Client, p.Subscription, p.Member, p.Sequence - 1}] {
			// A pull that waits for its predecessor can return at the very moment in which that one arrives.
			if other.Call <= op.Return {
				previous = other
			}
		}
		if previous != nil && previous.done() {
			op.Return = max(op.Return, previous.Return)
		} else {
			op.Outcome, op.Pull = OutcomeUnknown, &Pull{Subscription: p.Subscription, Member: p.Member, Sequence: p.Sequence}
		}
	}
	return &History{Ops: ops}
}
