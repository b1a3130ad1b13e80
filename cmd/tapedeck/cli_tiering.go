package main

import (
	"cmp"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// warn prints the warnings of a response.
func (s *stdio) warn(warnings []string) {
	for _, w := range warnings {
		s.notef("warning: %s", cellText(w))
	}
}

// describeTiering prints where a topic's messages are, if the cluster has an object store.
func describeTiering(p *printer, t *tapedeckv1.GetTopicResponse) error {
	if t.GetTiering() == nil {
		return nil
	}
	retention := "no local retention, so messages also stay on disk"
	if d := t.GetTiering().GetLocalRetentionTime(); d != nil {
		retention = "local retention " + exactDuration(d)
	}
	if err := p.value(nil, "\ntiered storage: %s", retention); err != nil {
		return err
	}
	var rows [][]any
	for _, partition := range t.GetPartitions() {
		row := []any{partition.GetPartition(), "", "", "", "", "", "", "unknown"}
		if x := partition.GetTiering(); x != nil {
			row = append(row[:1], x.GetLocalStart(), x.GetTieredEnd(), x.GetBackupEnd(), size(x.GetLocalBytes()),
				size(x.GetTieredBytes()), size(x.GetPendingBytes()), cmp.Or(x.GetError(), "ok"))
		}
		rows = append(rows, row)
	}
	return p.table("PARTITION LOCAL-START TIERED-END BACKUP-END LOCAL TIERED PENDING STORE", rows)
}
