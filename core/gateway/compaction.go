package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// describeCompaction adds the compaction status to a partition whose leader has responded. Its
// compacted messages are in another group, so the partition is only as healthy as that one.
func (g *Gateway) describeCompaction(rq *request, t *model.Topic, st *call.PartitionStatus, done func()) {
	chunks, ok := model.ChunkGroup(g.h.Catalog(), t.ID, st.Partition)
	if st.Err != nil || !ok {
		done()
		return
	}
	var stored call.PartitionStatus
	g.describePartition(&stored, st.Partition, chunks)
	st.AtRisk, st.LossesTolerated = st.AtRisk || stored.AtRisk, min(st.LossesTolerated, g.lossesTolerated(chunks, nil))
	g.ask(rq, t.Partitions[st.Partition], &call.DescribeCompaction{}, 0, func(resp call.Response, err *model.Error) {
		if st.Err = err; err == nil {
			st.Compaction = new(*resp.(*call.CompactionStatus))
			st.HighWatermark = max(st.HighWatermark, st.Compaction.End) // which is newer
			if !g.mayLead(chunks) {
				st.Compaction.Problem = g.noLeader(chunks, 0).Message
			}
		}
		done()
	})
}
