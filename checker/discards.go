package checker

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/model"
)

// judgeDiscard reports whether a message that was neither acked nor dead-lettered may have been dropped. If so, it
// checks that the message was given up, and that the subscription has counted it.
func (j *judge) judgeDiscard(s *sub, sp *subPart, o model.Offset) bool {
	if !s.create.Discards {
		return false
	}
	deliveries := 0
	for i := range sp.gifts {
		if sp.gifts[i].offset == o {
			deliveries++
		}
	}
	isRejected := slices.ContainsFunc(sp.nacks, func(n nackAt) bool { return n.offset == o && j.h.Ops[n.op].Nack.Reject })
	if !isRejected && s.create.Attempts == 0 {
		j.fail(LostMessage, nil, "%s of %s: offset %d was dropped without a reject", sp.log.name, s.name, o)
	} else if !isRejected && deliveries+s.members.lost < int(s.create.Attempts) {
		j.fail(LostMessage, nil, "%s of %s: offset %d was dropped after %d of %d allowed deliveries",
			sp.log.name, s.name, o, deliveries, s.create.Attempts)
	}
	s.discarded++
	at := slices.IndexFunc(j.final.Subscriptions, func(f FinalSubscription) bool { return f.Subscription == s.name })
	if at < 0 {
		j.undecided(LostMessage, "%s: the history has no final count of dropped messages", s.name)
	} else if counted := j.final.Subscriptions[at].Discarded; s.discarded > counted {
		j.fail(LostMessage, nil, "%s of %s: offset %d was dropped, but only %d other messages are counted as dropped",
			sp.log.name, s.name, o, counted)
	}
	return true
}

// rejectedPayloads returns the messages that a member may have given up.
func (j *judge) rejectedPayloads(s *sub) map[uint64]bool {
	rejected := map[uint64]bool{}
	for _, sp := range s.parts {
		for _, n := range sp.nacks {
			if message := sp.log.at(n.offset); message != nil && j.h.Ops[n.op].Nack.Reject {
				rejected[message.payload] = true
			}
		}
	}
	return rejected
}
