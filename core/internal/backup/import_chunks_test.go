package backup

import (
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
)

func TestAPartitionSharesTheWarningOfItsChunks(t *testing.T) {
	m := &importer{chunks: []chunkUse{{row: 0, first: 2, end: 5}, {row: 1, first: 2, end: 5}}}
	m.report.Partitions = []call.RestoredPartition{
		{Topic: "t", Partition: 0},
		{Topic: "t", Partition: 1},
		{Topic: "t:compacted", Partition: 0, End: 5, Warning: "missing objects: 1"},
		{Topic: "t:compacted", Partition: 1, End: 5},
	}
	m.checkChunks()
	if got := m.report.Partitions[0].Warning; !strings.Contains(got, "t:compacted/0") {
		t.Errorf("the partition that lost an object of chunks has the warning %q", got)
	}
	if got := m.report.Partitions[1].Warning; got != "" {
		t.Errorf("the intact partition has the warning %q", got)
	}
}
