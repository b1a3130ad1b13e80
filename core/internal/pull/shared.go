package pull

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// maxEndProbe is how far beyond a read a follower's log is probed. It exceeds what a coordinator
// leases of one partition at a time.
const maxEndProbe = 1 << 14

// spare returns how many messages a competing round reads beyond those it wants. A grant whose first
// range has no more than these leaves nothing to spare.
func (r *round) spare() uint64 {
	if len(r.granted.Ranges) > 0 {
		first := r.granted.Ranges[0]
		wanted := span(first, ofPartition(r.granted.Acked, first.Partition), uint64(r.wanted))
		if first.From+model.Offset(wanted) == first.To {
			return 0
		}
	}
	return maxSpare
}

// reportsLogEnd reports whether the coordinator needs to know how far the log of a scan reaches.
func (r *round) reportsLogEnd(s *scan) bool {
	set := &r.sub.Settings
	// It can give concurrent pulls separate ranges, unless keys or a filter decide which messages they need.
	return r.competes() && !set.KeyOrdered && set.Filter == ""
}

// noteLogEnd notes how far a partition's log reaches beyond a read.
func (r *round) noteLogEnd(s *scan, res *call.ReadResult) {
	if !r.reportsLogEnd(s) {
		return
	}
	end := max(res.Next, res.HighWatermark)
	has := func(n model.Offset) bool {
		r.probe = call.Read{Offset: end + n - 1, MaxBytes: 1, MaxMessages: 1}
		return r.h.Holds(s.group, &r.probe)
	}
	if res.HighWatermark == 0 && has(1) { // the local follower did not report the end
		n := model.Offset(maxEndProbe)
		for n > 1 && !has(n) {
			n /= 2
		}
		end += n
	}
	if end > s.rest.From {
		r.logEnds = append(r.logEnds, call.PartitionOffset{Partition: s.rest.Partition, Offset: end})
	}
}
