package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// continuations says what a member's ordered delivery continues; see call.Continuation.
func (d *orderedDelivery) continuations(id model.MemberID, ranges []call.Range) []call.Continuation {
	confirmed, joined := d.session(id).run.confirmed, d.ls.sessions[id].joined
	if len(ranges)+len(confirmed) == 0 {
		return nil
	}
	out := make([]call.Continuation, 0, len(ranges)+len(confirmed))
	d.responses++
	add := func(p model.Partition, after model.Offset) {
		mem, part := d.at(p), d.st.Partition(p)
		if mem.listedIn == d.responses {
			return
		}
		mem.listedIn = d.responses
		k := call.Continuation{Partition: p, Fence: part.Fence(), After: after}
		if part.Nack().Session == joined {
			k.Nack = part.Nack().Sequence
		}
		out = append(out, k)
	}
	for _, r := range ranges {
		add(r.Partition, d.st.Partition(r.Partition).UnackedEnd(r.From))
	}
	// An abandoned pull may have got the confirmed response. In a quiet partition, no later message would show that.
	for i := range confirmed {
		p := confirmed[i].Partition
		after := d.st.Partition(p).UnackedEnd(d.at(p).position)
		if after != 0 && confirmed[i].valid(d.st, id) {
			add(p, after)
		}
	}
	return out
}
