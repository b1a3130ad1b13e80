package gateway

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/timeindex"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file describes a topic together with its hidden topics, which hold its compacted and scheduled messages.

// hiddenPartWait bounds the wait for a hidden topic. Producers use GetTopic too, and need only the partitions.
const hiddenPartWait = time.Second

// describeParts fills in the status of a topic's partitions and scheduled messages.
func (g *Gateway) describeParts(rq *request, t *model.Topic, locate *model.Start, out *call.GetTopicResult,
	done func()) {
	catalog, now := g.h.Catalog(), g.h.Now()
	hiddenDeadline := now.Add(min(hiddenPartWait, rq.deadline.Sub(now)/2))
	chunks := make([]*call.PartitionStatus, len(t.Partitions))
	left := 1 // for this function, because a part can finish at once
	finish := func() {
		left--
		if left > 0 {
			return
		}
		for i, stored := range chunks {
			if stored != nil {
				includeChunks(&out.Partitions[i], stored)
			}
		}
		done()
	}
	for i, id := range t.Partitions {
		st := &out.Partitions[i]
		st.Partition = model.Partition(i)
		chunkGroup, compacted := model.ChunkGroup(catalog, t.ID, st.Partition)
		left++
		if !compacted {
			g.describePart(rq, id, locate, rq.deadline, st, finish)
			continue
		}
		g.describePart(rq, id, locate, rq.deadline, st, func() { g.describeCompaction(rq, id, st, finish) })
		chunks[i] = &call.PartitionStatus{Partition: st.Partition}
		left++
		g.describePart(rq, chunkGroup, nil, hiddenDeadline, chunks[i], finish)
	}
	if staging, ok := catalog.Topic(model.StagingName(t.Name)); ok {
		out.Scheduled = &call.PartitionStatus{}
		left++
		g.describePart(rq, staging.Partitions[0], nil, hiddenDeadline, out.Scheduled, finish)
	}
	finish()
}

// describePart fills in the status of one partition, whose number is set.
func (g *Gateway) describePart(rq *request, id model.GroupID, locate *model.Start, deadline model.Mono,
	st *call.PartitionStatus, done func()) {
	g.describePartition(st, st.Partition, id)
	st.Warnings = recoveryWarnings(g.h.Catalog(), id)
	if !g.mayLead(id) {
		st.Err = g.noLeader(id, 0)
		done()
		return
	}
	req := bounds(st.Partition)
	if locate != nil {
		req = &call.Locate{Where: *locate}
	}
	g.askUntil(rq, id, req, deadline, func(resp call.Response, err *model.Error) {
		st.Err = err
		st.Leader = g.leaders[id]
		if err != nil {
			st.Leader = g.plausibleLeader(id, st.Leader)
			done()
			return
		}
		l := resp.(*call.Located)
		st.LogStart, st.HighWatermark, st.Bytes = l.LogStart, l.HighWatermark, l.Bytes
		missing := withCutReplicas(g.h.Catalog(), id, g.h.CutLinks(), l.Missing)
		st.AtRisk = st.AtRisk || len(missing) > 0
		// With a lost range no replica is healthy, although each still counts toward the quorum.
		st.AtRisk = st.AtRisk || slices.ContainsFunc(l.Warnings, call.IsDataLoss)
		st.Warnings = append(st.Warnings, l.Warnings...)
		st.LossesTolerated = g.lossesTolerated(id, missing)
		if locate != nil {
			st.Located = new(l.Offset)
		}
		if st.Leader == "" {
			st.Leader, _ = g.h.Leader(id) // not cached, because the local replica knows it
		}
		gapFinder{g, rq, id, deadline}.addOlder(l, l.LogStart, func(err *model.Error) {
			st.Gaps = l.Gaps
			if err != nil {
				st.Warnings = append(st.Warnings, "the message count may be too high: "+err.Message)
			}
			g.describeTier(rq, id, deadline, st, done)
		})
	})
}

// askUntil is ask with a deadline that is no later than the request's. It also takes a Locate by event time.
// The result of a Locate has the end of the log that clients see.
func (g *Gateway) askUntil(rq *request, id model.GroupID, req call.Request, deadline model.Mono,
	then func(call.Response, *model.Error)) {
	locate, isLocate := req.(*call.Locate)
	if isLocate && locate.Where.Kind == model.StartEventTime {
		lookupHost{g, rq, id, deadline}.lookUp(timeindex.AtEventTime(locate.Where.Time),
			func(found *call.Located, _ int64, err *model.Error) { then(found, err) })
		return
	}
	a := g.newAsk(rq, id, req, 0)
	a.deadline = deadline
	a.then = then
	if isLocate {
		a.then = gapFinder{g, rq, id, deadline}.hideLast(then)
	}
	g.try(a)
}

// describeCompaction adds the compaction status to a partition whose leader has responded.
func (g *Gateway) describeCompaction(rq *request, id model.GroupID, st *call.PartitionStatus, done func()) {
	if st.Err != nil {
		done()
		return
	}
	g.ask(rq, id, &call.DescribeCompaction{}, 0, func(resp call.Response, err *model.Error) {
		st.Err = err
		if err == nil {
			st.Compaction = new(*resp.(*call.CompactionStatus))
			st.HighWatermark = max(st.HighWatermark, st.Compaction.End) // which is newer
		}
		done()
	})
}

// includeChunks makes a partition's status cover the group that stores its compacted messages.
func includeChunks(st, chunks *call.PartitionStatus) {
	st.AtRisk = st.AtRisk || chunks.AtRisk || chunks.Err != nil
	st.LossesTolerated = min(st.LossesTolerated, chunks.LossesTolerated)
	for _, warning := range chunks.Warnings {
		if call.IsDataLoss(warning) {
			st.Warnings = append(st.Warnings, warning+" (in the hidden topic of compacted messages)")
		}
	}
	if st.Err != nil {
		return
	}
	if chunks.Err != nil {
		st.Compaction.Problem = chunks.Err.Message
	}
	if st.Tier == nil {
		return
	}
	tier := *st.Tier // a leader on this node may still hold the response
	st.Tier = &tier
	stored := chunks.Tier
	if stored == nil {
		stored = &call.TierStatus{Problem: "the status of the compacted messages is unknown"}
	}
	tier.LocalBytes += stored.LocalBytes
	tier.TieredBytes += stored.TieredBytes
	tier.PendingBytes += stored.PendingBytes
	tier.Problem = cmp.Or(tier.Problem, stored.Problem)
	if st.Compaction.Bytes > 0 && stored.BackupEnd == 0 {
		tier.BackupEnd = 0 // the backup of the first offsets is lost or not confirmed
		tier.Problem = cmp.Or(stored.Problem, tier.Problem)
	}
}
