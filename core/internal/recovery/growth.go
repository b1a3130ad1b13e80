package recovery

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// growth says how a plan loses more than an earlier one, or returns "".
func growth(earlier, plan *call.RecoveryStatus) string {
	type key struct {
		group model.GroupID
		name  string
	}
	accepted := map[key]*call.Loss{}
	for i := range earlier.Planned {
		loss := &earlier.Planned[i]
		accepted[key{loss.Group, loss.Name}] = loss
	}
	for i := range plan.Planned {
		loss := &plan.Planned[i]
		if text := growthOf(accepted[key{loss.Group, loss.Name}], loss); text != "" {
			return text
		}
	}
	for _, r := range plan.Damaged {
		covers := func(known call.DamagedRange) bool {
			isSamePartition := known.Group == r.Group && known.CompactedPartition == r.CompactedPartition
			return isSamePartition && known.From <= r.From && r.To <= known.To
		}
		if !slices.ContainsFunc(earlier.Damaged, covers) {
			i := slices.IndexFunc(plan.Planned, func(l call.Loss) bool { return l.Group == r.Group })
			name := cmp.Or(r.CompactedPartition, plan.Planned[i].Name)
			return fmt.Sprintf("offsets %d to %d of %s are damaged", r.From, r.To-1, name)
		}
	}
	return ""
}

// growthOf compares two losses of one group. earlier may be nil.
func growthOf(earlier, loss *call.Loss) string {
	switch {
	case earlier == nil:
		return loss.Name + " is affected too"
	case loss.WithoutStore && !earlier.WithoutStore:
		return "the backup of " + loss.Name + " cannot be read"
	case loss.Committed < earlier.Committed:
		return fmt.Sprintf("%s may lose the offsets from %d on, instead of %d", loss.Name, loss.Committed, earlier.Committed)
	case loss.End < earlier.End && loss.Committed == earlier.Committed:
		// With a higher Committed, the earlier end can have been that of a deposed leader.
		return fmt.Sprintf("%s would end at offset %d, instead of %d", loss.Name, loss.End, earlier.End)
	case loss.Kind != model.GroupPartition && loss.LastTime < earlier.LastTime:
		return fmt.Sprintf("%s would lose its changes after %s, instead of %s",
			loss.Name, dateOf(loss.LastTime), dateOf(earlier.LastTime))
	}
	return ""
}
