package workload

import (
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

const (
	appendTimeFound = "a lookup by append time finds the first message"
	// appendTimeLookups is how many messages of each final log are looked up.
	appendTimeLookups = 8
)

// checkAppendTimes looks up the exact append times of some messages of the first topic, and the instants after them.
// A random time would never fall on the edge of a batch or a segment.
func (r *Runner) checkAppendTimes() {
	w, topic := r.World, r.World.Opts.Topics[0].Name
	s, open := w.Stream("append times"), 0
	for _, log := range r.finalLogs(topic) {
		for range min(appendTimeLookups, len(log.Messages)) {
			at := random.Pick(s, log.Messages...).AppendTime + random.Pick[model.Wall](s, 0, 0, 1)
			q := &call.GetTopic{Name: topic, Locate: &model.Start{Kind: model.StartTime, Time: at}}
			open++
			w.Call(random.Pick(s, w.Nodes...), "final", q, time.Second, func(result call.ClientResult, err *model.Error) {
				open--
				if err == nil && int(log.Partition) < len(result.(*call.GetTopicResult).Partitions) {
					r.checkLocated(&log, at, &result.(*call.GetTopicResult).Partitions[log.Partition])
				}
			})
		}
	}
	w.Run(time.Second, func() bool { return open == 0 })
}

func (r *Runner) checkLocated(log *checker.FinalLog, at model.Wall, got *call.PartitionStatus) {
	if got.Located == nil {
		return // the minority was asked, or the partition has no leader
	}
	// Compaction and retention go on, so a message of the final log may be gone by now.
	mayBeGone := r.World.Opts.Compacts(log.Topic)
	i := slices.IndexFunc(log.Messages, func(m checker.LogMessage) bool {
		if m.Offset >= *got.Located {
			return m.AppendTime < at
		}
		return m.AppendTime >= at && m.Offset >= got.LogStart && !mayBeGone
	})
	if i >= 0 {
		m := &log.Messages[i]
		r.World.Violate(appendTimeFound, "%s/%d locates time %d at offset %d, but offset %d has time %d", log.Topic,
			log.Partition, at, *got.Located, m.Offset, m.AppendTime)
	}
}
