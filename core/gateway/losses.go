package gateway

import (
	"fmt"
	"sort"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// recoveryWarnings describes the recoveries of a partition, until an operator clears them.
func recoveryWarnings(catalog call.Catalog, id model.GroupID) (warnings []string) {
	losses := catalog.Recovery().Losses
	first := sort.Search(len(losses), func(i int) bool { return losses[i].Group >= id })
	for i := first; i < len(losses) && losses[i].Group == id; i++ {
		offsets := fmt.Sprintf("from offset %d on", losses[i].Committed)
		if resumeAt := losses[i].ResumeAt; resumeAt > 0 {
			offsets = fmt.Sprintf("from offset %d up to %d, where new ones start", losses[i].Committed, resumeAt)
		}
		warnings = append(warnings,
			call.DataLossPrefix+"a recovery may have lost messages "+offsets+"; see tapedeck cluster recover")
	}
	return warnings
}
