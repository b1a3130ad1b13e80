package workload

import (
	"slices"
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
	target := compat.Latest()
	if w.Opts.Operator.Upgrade.Stepwise > 0 {
		target = min(target, w.Versions.Acknowledged+1)
	}
	old := slices.DeleteFunc(w.Outdated(), func(n *world.Node) bool { return n.Release >= target })
	if n := w.Nodes[s.IntN(len(w.Nodes))]; s.IntN(4) == 0 {
		n.SwitchRelease(w.OlderRelease(s), s)
	} else if len(old) > 0 {
		old[s.IntN(len(old))].SwitchRelease(target, s)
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

// useGatedFeature gives a topic unlimited retention or large messages. That must fail before the
// upgrade is finalized, and must not be refused once the upgrade was acknowledged.
func (o *operator) useGatedFeature(s *random.Stream) func() {
	w := o.r.World
	upgraded, feature := w.Versions.Acknowledged >= compat.V2, "retention forever"
	update := &call.UpdateTopic{Name: w.Opts.Topics[0].Name,
		Settings: model.TopicSettings{RetentionTime: model.RetentionForever}}
	if w.Opts.Topics[0].RetentionTime != 0 {
		// The run checks that this topic's messages expire.
		feature, update.Settings = "a size of 10 MiB", model.TopicSettings{MaxMessageBytes: model.MaxLargeMessageBytes}
	}
	// The call is not part of the history: no run lasts as long as the default retention.
	w.Call(w.Nodes[s.IntN(len(w.Nodes))], "operator", &call.Admin{Request: update}, 3*time.Second,
		func(_ call.ClientResult, err *model.Error) {
			switch {
			case err == nil && w.Versions.Allowed < compat.V2:
				w.Violate(world.FeatureGated, "%s was accepted at cluster version %d", feature, w.Versions.Allowed)
			case err == nil:
				w.Probe(world.ProbeFeatureUsed)
			case err.Code == model.FailedPrecondition && upgraded:
				w.Violate(world.FeatureGated, "%s was refused after the upgrade: %v", feature, err)
			case err.Code == model.FailedPrecondition:
				w.Probe(world.ProbeFeatureRefused)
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

// hasVersion3 reports whether the cluster is known to allow scheduling, compaction, redrive, push and Kafka.
func (r *Runner) hasVersion3() bool { return r.World.Versions.Acknowledged >= compat.V3 }

// checkVersion3 is called when the cluster has accepted something that needs version 3.
func (r *Runner) checkVersion3(what string) {
	if allowed := r.World.Versions.Allowed; allowed < compat.V3 {
		r.World.Violate(world.FeatureGated, "%s was accepted at cluster version %d", what, allowed)
	}
}
