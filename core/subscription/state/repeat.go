package state

import (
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

// NackNumber is a nack's number among those of a session, which has a number of
// its own. A sequence of 0 is none.
type NackNumber struct{ Session, Sequence uint64 }

// Mark is a partition in which a nack is to be noted, if it is as it was then.
type Mark struct {
	Partition model.Partition
	Fence     model.Generation
}

func (n *NackNumber) code(c *wire.Codec) {
	wire.Uint(c, &n.Session)
	wire.Uint(c, &n.Sequence)
}

// Repeats says whether a nack was noted before, if this was the last one noted.
func (n NackNumber) Repeats(last NackNumber) bool {
	return n.Sequence != 0 && n.Session == last.Session && n.Sequence <= last.Sequence &&
		last.Sequence-n.Sequence < nackReach
}

// noteNack notes a nack in each partition that it names, unless it was: repeated.
// It counts in whole there or not at all, for a repeat could not tell what is
// left: full, if there is no room for the attempts of all its messages.
func (s *Subscription) noteNack(v *LapseCommand) (repeated, full map[model.Partition]bool) {
	if v.Nack.Sequence == 0 || s.Session(v.Nack.Session) == nil {
		return nil, nil
	}
	more := make(map[model.Partition]int, len(v.Marks))
	limit := 0
	for _, l := range v.Lapses {
		if s.InRange(l.Partition) == nil && s.partitions[l.Partition].Failure(l.Offset) == nil {
			more[l.Partition]++
			limit = int(l.Limit)
		}
	}
	repeated, full = map[model.Partition]bool{}, map[model.Partition]bool{}
	for _, m := range v.Marks {
		if s.InRange(m.Partition) != nil || s.partitions[m.Partition].fence != m.Fence {
			continue
		}
		switch part := &s.partitions[m.Partition]; {
		case v.Nack.Repeats(part.nack):
			repeated[m.Partition] = true
		case more[m.Partition] > 0 && len(part.failed)+more[m.Partition] > limit:
			full[m.Partition] = true
		default:
			part.nack = v.Nack
		}
	}
	return repeated, full
}
