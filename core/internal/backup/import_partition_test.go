package backup

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

type stoppedClockGroup struct{ Group }

func (stoppedClockGroup) Wall() model.Wall { return 1 }

// DeleteRecords can move the start of a log into its first object.
func TestRestoreReportsTheStartAfterDeletedRecords(t *testing.T) {
	saved := &tier.Backup{Log: tier.Log{Refs: []tier.Ref{{End: 10, Bytes: 100}}}, End: 10, DeletedBelow: 4}
	var service *tier.Service
	service = tier.New(tier.Config{Now: func() model.Mono { return 1 },
		Start: func(id uint64, _ model.GroupID, _ tier.Job) { service.Done(id, nil, nil) }})
	restorer := &Restorer{Writer: &Writer{Group: stoppedClockGroup{}},
		Ask: func(_ model.GroupID, _ call.Request, done func(call.Response, *model.Error)) {
			done(&call.ImportLog{Manifest: wire.Encode(saved)}, nil)
		}}
	m := &importer{Restorer: restorer, s: service, ends: map[model.TopicID][]model.Offset{1: {0}},
		report: call.RestoreStatus{Partitions: make([]call.RestoredPartition, 1)}}
	p := &partitionImport{importer: m, topic: &model.Topic{ID: 1}}

	sequence([]step{p.importLog, p.saveManifest}, func(err error) {
		if err != nil {
			t.Error(err)
		}
	})
	if got := m.report.Partitions[0]; got.Start != 4 || got.End != 10 {
		t.Errorf("the report has offsets [%d, %d), want [4, 10)", got.Start, got.End)
	}
}
