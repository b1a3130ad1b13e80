package access

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestARecoveryIsAuditedWithItsNodes(t *testing.T) {
	action, detail := describeForAudit(&call.RecoverCluster{Lost: []model.NodeID{"n2", "n3"}, Confirm: true})
	if action != "RecoverCluster" || detail != "Lost=[n2 n3] Confirm=true" {
		t.Errorf("got %q with %q", action, detail)
	}
	if !call.PropertiesOf(&call.Admin{Request: &call.ClearLosses{}}).Audited() {
		t.Error("clearing the losses is not audited")
	}
}
