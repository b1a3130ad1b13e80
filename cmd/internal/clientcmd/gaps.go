package clientcmd

import (
	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func toGaps(listed []*tapedeckv1.OffsetGap) (gaps call.Gaps) {
	for _, gap := range listed {
		gaps = append(gaps, call.Range{From: model.Offset(gap.GetFrom()), To: model.Offset(gap.GetTo())})
	}
	return gaps
}

// countMessages returns how many of the offsets [from, to) a recovery has not skipped.
func countMessages(gaps []*tapedeckv1.OffsetGap, from, to uint64) uint64 {
	return toGaps(gaps).Count(model.Offset(from), model.Offset(to))
}

// lastPosition returns the highest offset that a seek accepts.
func lastPosition(p *tapedeckv1.PartitionInfo) uint64 {
	return uint64(toGaps(p.GetGaps()).Skip(model.Offset(p.GetHighWatermark())))
}
