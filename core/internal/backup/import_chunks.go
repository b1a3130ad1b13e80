package backup

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// chunkUse is the positions [first, end) at which a restored partition has compacted messages.
type chunkUse struct {
	row        int // in the report
	first, end model.Offset
}

// checkChunks warns about the partitions whose compacted messages the backup lacks.
func (m *importer) checkChunks() {
	rows := map[call.RestoredPartition]*call.RestoredPartition{}
	for i, p := range m.report.Partitions {
		rows[call.RestoredPartition{Topic: p.Topic, Partition: p.Partition}] = &m.report.Partitions[i]
	}
	for _, use := range m.chunks {
		out := &m.report.Partitions[use.row]
		have := rows[call.RestoredPartition{Topic: model.ChunkTopicName(out.Topic), Partition: out.Partition}]
		switch {
		case have == nil || have.Start > use.first || have.End < use.end:
			out.Warning = joinWarnings(out.Warning, fmt.Sprintf("the backup lacks compacted messages, so reads "+
				"from offset %d fail; delete them with Kafka's DeleteRecords, or restore a later backup", out.Start))
		case have.Warning != "": // such as a lost object, which leaves the range of positions as it is
			out.Warning = joinWarnings(out.Warning, fmt.Sprintf("its compacted messages may be incomplete; "+
				"see the warning for %s/%d", have.Topic, have.Partition))
		}
	}
}
