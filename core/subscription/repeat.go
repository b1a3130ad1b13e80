package subscription

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// A nack whose answer was lost is made again: by its client, or by the gateway that
// carries it. In mode shared it names the delivery that it ends. In mode ordered it
// has a number, and each partition remembers the last one: of what is made again
// nothing is counted, and it is answered as before.

// nackReach is how far below the last number one is taken for an earlier nack that
// came late. A lower one is of a process that began anew under the member's name,
// at another place.
const nackReach = 4096

// nackNumber is a nack's number among those of a session, which has a number of
// its own. A sequence of 0 is none.
type nackNumber struct{ session, sequence uint64 }

// mark is a partition in which a nack is to be noted, if it is as it was then.
type mark struct {
	partition model.Partition
	fence     model.Generation
}

func (n *nackNumber) code(c *wire.Codec) {
	wire.Uint(c, &n.session)
	wire.Uint(c, &n.sequence)
}

// repeats says whether a nack was noted before, if this was the last one noted.
func (n nackNumber) repeats(last nackNumber) bool {
	return n.sequence != 0 && n.session == last.session && n.sequence <= last.sequence &&
		last.sequence-n.sequence < nackReach
}

// nackNumber is the number of a nack, in the session that its member has now.
func (s *subscription) nackNumber(req *call.NackCursors) nackNumber {
	mb := s.member(req.Member)
	if mb == nil || req.Sequence == 0 {
		return nackNumber{}
	}
	return nackNumber{mb.joined, req.Sequence}
}

// noteNack notes a nack in each partition that it names, unless it was: repeated.
// It counts in whole there or not at all, for a repeat could not tell what is
// left: full, if there is no room for the attempts of all its messages.
func (s *subscription) noteNack(v *lapseCommand) (repeated, full map[model.Partition]bool) {
	if v.nack.sequence == 0 || s.session(v.nack.session) == nil {
		return nil, nil
	}
	more := make(map[model.Partition]int, len(v.marks))
	limit := 0
	for _, l := range v.lapses {
		if s.inRange(l.partition) == nil && s.partitions[l.partition].failure(l.offset) == nil {
			more[l.partition]++
			limit = int(l.limit)
		}
	}
	repeated, full = map[model.Partition]bool{}, map[model.Partition]bool{}
	for _, m := range v.marks {
		if s.inRange(m.partition) != nil || s.partitions[m.partition].fence != m.fence {
			continue
		}
		switch part := &s.partitions[m.partition]; {
		case v.nack.repeats(part.nack):
			repeated[m.partition] = true
		case more[m.partition] > 0 && len(part.failed)+more[m.partition] > limit:
			full[m.partition] = true
		default:
			part.nack = v.nack
		}
	}
	return repeated, full
}
