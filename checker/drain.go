package checker

import "github.com/tapedeck/tapedeck/core/model"

// drainedLease is a delivery of a message that its member has named in a drain.
type drainedLease struct {
	member   int32
	offset   model.Offset
	delivery uint64
}

func (j *judge) readDrain(op *Op) {
	d := op.Drain
	sp, member := j.subPart(d.Subscription, d.Partition), j.intern(string(d.Member))
	if sp.drained == nil {
		sp.drained = map[drainedLease]Moment{}
	}
	for _, offset := range d.Offsets {
		lease := drainedLease{member: member, offset: offset, delivery: d.Delivery}
		if _, isRepeated := sp.drained[lease]; !isRepeated {
			sp.drained[lease] = op.Call
		}
	}
}

// wasDrained reports whether a drain may have returned a delivery before a moment.
func (sp *subPart) wasDrained(g *gift, before Moment) bool {
	called, ok := sp.drained[drainedLease{member: g.member, offset: g.offset, delivery: g.delivery}]
	return ok && called < before
}
