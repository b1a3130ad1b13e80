package services

import (
	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
)

// addCounts adds the backlog, and the numbers of messages that no consumer has handled.
func addCounts(out *tapedeckv1.GetSubscriptionResponse, r *call.GetSubscriptionResult) {
	if count, atMost, known := r.Backlog(); known {
		out.Backlog = &tapedeckv1.MessageCount{Count: count, AtMost: atMost}
	}
	if health := &r.Description.Health; health.Known() {
		out.DeadLetters = new(health.DeadLetters)
	}
	if unhandled := &r.Description.Unhandled; unhandled.Known {
		out.DiscardedBySkip = new(unhandled.DiscardedBySkip)
		out.Losses = fromLostMessages(unhandled.Losses)
	}
}

func fromLostMessages(l call.LostMessages) *tapedeckv1.LostMessages {
	return &tapedeckv1.LostMessages{Count: l.Count, AtMost: l.AtMost, LastAge: span(l.LastAgo)}
}

func addGivenUp(out *tapedeckv1.GetSubscriptionResponse, byPartition []call.GivenUp) {
	for p, g := range byPartition {
		list := &tapedeckv1.GivenUpMessages{CompleteFrom: uint64(g.CompleteFrom)}
		for _, r := range g.Ranges {
			list.Ranges = append(list.Ranges, &tapedeckv1.GivenUpMessages_Range{From: uint64(r.From), To: uint64(r.To)})
		}
		out.GetPartitions()[p].GivenUp = list
	}
}
