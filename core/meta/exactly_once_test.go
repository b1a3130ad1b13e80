package meta

import (
	"testing"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

func TestExactlyOnceNeedsVersion6AndSurvivesABackup(t *testing.T) {
	source, target := machineAtV2(t), machineAtV2(t)
	create := &call.CreateSubscription{Topic: "t", Name: "s",
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, ExactlyOnce: model.On}}
	applyAll(t, source, model.OK, &call.SetClusterVersion{Version: compat.V5}, &call.CreateTopic{Name: "t"})
	applyAll(t, source, model.FailedPrecondition, create)

	upgrade := &call.SetClusterVersion{Version: compat.V6}
	applyAll(t, source, model.OK, upgrade, create)
	applyAll(t, target, model.OK, upgrade, &call.BeginRestore{Source: 99, Catalog: source.BackupState()},
		&call.FinishRestore{})
	if d, ok := target.state.Subscription("t/s"); !ok || d.Settings.ExactlyOnce != model.On {
		t.Errorf("the restored subscription is %+v", d)
	}
}
