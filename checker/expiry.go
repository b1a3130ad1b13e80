package checker

// subscriptionOf is the subscription that an operation works with, and whether its
// success was use of it: to look is none, and who leaves may have left before.
func (op *Op) subscriptionOf() (ref string, use bool) {
	switch {
	case op.Pull != nil:
		return op.Pull.Subscription, true
	case op.Ack != nil:
		return op.Ack.Subscription, true
	case op.Nack != nil:
		return op.Nack.Subscription, true
	case op.Create != nil:
		return op.Create.Subscription, true
	case op.Seek != nil && op.Seek.To != TargetSnapshot: // else the snapshot may be what is not there
		return op.Seek.Subscription, true
	case op.Describe != nil:
		return op.Describe.Subscription, op.Describe.Snapshot != ""
	}
	return "", false
}

// mayBeGone says that a subscription need not be there in the end.
func (s *sub) mayBeGone() bool { return s.deleted || s.create != nil && s.create.Expires }

// judgeExpiry: no subscription is gone by itself before nobody used it for as long as
// it says. It was used at the call of what succeeded, or later, and is there once.
func (j *judge) judgeExpiry() {
	type life struct {
		unused Moment
		born   Moment // return of a creation
		used   int32  // the operation that used it last, by its call
	}
	lives := map[string]*life{}
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		ref, use := op.subscriptionOf()
		if c := op.Create; c != nil && c.Unused > 0 && op.done() && lives[ref] == nil {
			lives[ref] = &life{unused: c.Unused, born: op.Return}
		}
		if l := lives[ref]; l != nil && use && op.done() {
			l.used = int32(i) // calls are in order
		}
	}
	for i := range j.h.Ops {
		op := &j.h.Ops[i]
		ref, _ := op.subscriptionOf()
		l := lives[ref]
		if l == nil || j.sub(ref).deleted || op.Outcome != OutcomeRefused || op.Reason != ReasonNotFound || op.Call < l.born {
			continue
		}
		j.checked(ExpiredEarly)
		if used := j.h.Ops[l.used].Call; op.Return < used+l.unused {
			j.fail(ExpiredEarly, []int32{l.used, int32(i)},
				"%s: expired %d ms after its last use; its expiry time is %d ms", ref,
				(op.Return-used)/1_000_000, l.unused/1_000_000)
		}
	}
}
