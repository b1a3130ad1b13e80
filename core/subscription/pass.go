package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/subscription/state"
)

// passesOf is what a delivery says of messages that are filtered, as far as it is news.
func passesOf(s *state.Subscription, req *call.Deliver) (out []state.Pass) {
	for _, r := range req.Filtered {
		part := s.Partition(r.Partition)
		x := state.Interval{From: max(r.From, part.Cursor()), To: r.To}
		if x.From < x.To && s.Accepts(req.Member, req.Generation, r.Partition) {
			out = append(out, state.Pass{Partition: r.Partition, Fence: part.Fence(), Interval: x})
		}
	}
	return out
}

// compactedLeases returns the gaps that a repeated pull has found. If compaction has removed one of its
// messages, the pull could otherwise never succeed.
func (d *sharedDelivery) compactedLeases(req *call.Deliver, repeated []call.Range) (out []state.Pass) {
	if checkCarried(req, repeated) == nil {
		return nil
	}
	for _, r := range req.Filtered {
		fence := d.st.Partition(r.Partition).Fence()
		for _, own := range repeated { // other members may hold the messages between them
			x := state.Interval{From: max(r.From, own.From), To: min(r.To, own.To)}
			if own.Partition == r.Partition && x.From < x.To && req.Generation >= fence {
				out = append(out, state.Pass{Partition: r.Partition, Fence: fence, Interval: x})
			}
		}
	}
	return out
}
