package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// A replica on the release of version 2 rejects a newer catalog, so every replica must.
func TestRestoreNeedsTheVersionOfTheBackup(t *testing.T) {
	latest := &call.SetClusterVersion{Version: compat.Latest()}
	source, target := machineAtV2(t), machineAtV2(t)
	applyAll(t, source, model.OK, latest, &call.CreateTopic{Name: "t"})
	restore := &call.BeginRestore{Source: 1, Catalog: source.BackupState()}
	applyAll(t, target, model.FailedPrecondition, restore)
	applyAll(t, target, model.OK, latest, restore)
}
