package workload

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// install restarts one node on another release: usually an upgrade, sometimes a rollback.
func (o *operator) install(s *random.Stream) func() {
	w := o.r.World
	old := w.Outdated()
	if n := w.Nodes[s.IntN(len(w.Nodes))]; s.IntN(4) == 0 {
		n.SwitchRelease(w.OlderRelease(), s)
	} else if len(old) > 0 {
		old[s.IntN(len(old))].SwitchRelease(compat.Latest(), s)
	}
	return nil
}

// finalize runs `cluster upgrade`, whether or not the cluster is ready for it.
func (o *operator) finalize(*random.Stream) func() {
	v := &o.r.World.Versions
	if v.Acknowledged == compat.Latest() {
		return nil
	}
	v.Requested = true
	o.c.Ask(&call.UpgradeCluster{}, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err == nil {
			v.Acknowledged = max(v.Acknowledged, result.(*call.UpgradeClusterResult).To)
		} else if err.Code == model.FailedPrecondition {
			o.r.World.Probe(world.ProbeUpgradeRefused)
		}
	})
	return nil
}

// completeUpgrade installs the latest release everywhere and finalizes, after faults have ended.
func (o *operator) completeUpgrade() {
	w := o.r.World
	if w.Opts.Operator.Upgrade.Finalize == 0 {
		return
	}
	for _, n := range w.Outdated() {
		n.SwitchRelease(compat.Latest(), w.Versions.Faults)
	}
	if o.finalize(nil); w.Versions.Acknowledged < compat.Latest() {
		w.Loop.After(time.Second, o.completeUpgrade)
	}
}
