package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// onlyFailuresAreGivenUp needs no history. A seek forgets the failures from its offset on, and a leader has applied a
// failure before it begins the dead letter.
const onlyFailuresAreGivenUp = "a dead letter has failed since the last seek"

// checkGivenUp compares two consecutive observations of a subscription.
func (v *Invariants) checkGivenUp(before *appliedSubscription, now *subscription.View) {
	if hasDiscarded := now.Discarded != before.discarded; hasDiscarded {
		return // an operator can skip any message
	}
	for p, later := range now.GivenUp {
		var earlier []call.OffsetRange
		if p < len(before.givenUp) {
			earlier = before.givenUp[p].Ranges
		}
		for _, o := range addedOffsets(earlier, later.Ranges) {
			at := call.PartitionOffset{Partition: model.Partition(p), Offset: o}
			isIt := func(f subscription.FailedView) bool { return f.PartitionOffset == at }
			if !slices.ContainsFunc(before.failed, isIt) && !slices.ContainsFunc(now.Failed, isIt) {
				v.w.Violate(onlyFailuresAreGivenUp, "%s has given up offset %d of partition %d", now.Ref, o, p)
			}
		}
	}
}

func addedOffsets(earlier, later []call.OffsetRange) (added []model.Offset) {
	if slices.Equal(earlier, later) {
		return nil
	}
	for _, r := range later {
		for o := r.From; o < r.To; o++ {
			if !slices.ContainsFunc(earlier, func(e call.OffsetRange) bool { return e.From <= o && o < e.To }) {
				added = append(added, o)
			}
		}
	}
	return added
}
