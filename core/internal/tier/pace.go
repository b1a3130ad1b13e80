package tier

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tapedeck/tapedeck/core/model"
)

// roundIntervals is the number of intervals between two uploads from an open segment. The manifest follows within one
// more, so at the default interval a message is in the backup after 50 seconds and the time that the requests take.
const roundIntervals = 4

// Round is the time between two uploads from a partition's open segment.
func (s *Service) Round() time.Duration { return roundIntervals * s.Interval }

// NextRound returns when a partition next uploads from its open segment.
func (s *Service) NextRound(g model.GroupID) model.Mono {
	return model.Mono(LastTurn(g, int64(s.Now()), s.Round())).Add(s.Round())
}

// LastTurn returns the latest of a group's turns, which are a period apart, up to a time in nanoseconds. The turns
// of different groups are spread over the period, so that their requests do not wait for each other.
func LastTurn(g model.GroupID, now int64, period time.Duration) int64 {
	phase := xxhash.Sum64(binary.LittleEndian.AppendUint64(nil, uint64(g))) % uint64(period)
	return now - int64((uint64(now)+phase)%uint64(period))
}
