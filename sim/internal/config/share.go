package config

import (
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Values of LoadFields.ShareKind.
const (
	ShareDiscards    = iota // the group creates its subscription, without a dead-letter topic
	ShareDeadLetters        // the group creates it with one
	ShareOfOperator
	ShareKeyOrdered // an operator creates it with key order
)

// shareEvery is the number of seeds of which one has a share group.
const shareEvery = 10

func drawShareGroup(s *random.Stream, o *Options) {
	if s.IntN(shareEvery) > 0 {
		return
	}
	o.Load.Share = random.Pick(s, 1, 2, 2, 3)
	o.Load.ShareKind = random.Pick(s, ShareDiscards, ShareDiscards, ShareDeadLetters, ShareOfOperator, ShareKeyOrdered)
	o.Topics[0].Partitions = max(o.Topics[0].Partitions, 3) // so that scopes differ
}
