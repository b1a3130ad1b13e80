package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// UpgradeOptions describe mixed releases and upgrades. A release is modeled by the highest
// cluster version that it supports. With the zero value all nodes run the latest release.
type UpgradeOptions struct {
	From      compat.Version // the release that nodes start with, including those added later
	Install   time.Duration  // mean time between upgrades or rollbacks of one node; 0: never
	Finalize  time.Duration  // mean time between `cluster upgrade` commands; 0: the cluster stays mixed
	Interrupt Rate           // of a step of the finalization: a fault follows within milliseconds
}

// Probes of upgrades.
const (
	probeNodeUpgraded       = "node upgraded"
	probeNodeRolledBack     = "node rolled back"
	probeRollbackRefused    = "rollback refused"
	probeUpgradeRefused     = "upgrade refused"
	probeUpgradeInterrupted = "upgrade interrupted"
	probeFeatureRefused     = "gated feature refused"
	probeFeatureUsed        = "gated feature used"
)

// drawUpgrade starts a third of the seeds on the oldest release.
func drawUpgrade(s *stream, o *Options) {
	u := UpgradeOptions{From: compat.V1, Install: s.between(time.Second, 5*time.Second),
		Finalize: pick(s, 0, time.Second, time.Second, 4*time.Second), Interrupt: pick[Rate](s, 0, 4000, 8000)}
	if s.IntN(3) == 0 {
		o.Operator.Upgrade = u
	}
}

// install restarts one node on another release: usually an upgrade, sometimes a rollback.
func (o *operator) install(s *stream) func() {
	w := o.r.w
	n, rollback := w.nodes[s.IntN(len(w.nodes))], s.IntN(4) == 0
	if rollback {
		n.switchRelease(w.opts.Operator.Upgrade.From, s)
	} else if old := w.outdated(); len(old) > 0 {
		old[s.IntN(len(old))].switchRelease(compat.Latest(), s)
	}
	return nil
}

// outdated returns the nodes that do not have the latest release.
func (w *World) outdated() []*simNode {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n.release == compat.Latest() })
}

// switchRelease installs a release and, if the node is running, stops or kills it and starts it again.
func (n *simNode) switchRelease(release compat.Version, s *stream) {
	switch release = cmp.Or(release, compat.Latest()); {
	case release == n.release:
		return
	case release > n.release:
		n.w.probe(probeNodeUpgraded)
	default:
		n.w.probe(probeNodeRolledBack)
	}
	n.release = release
	n.w.fault(n.id, kindNotice, "release for cluster version %d installed", release)
	restart := func() { n.startIn(s.between(0, 300*time.Millisecond)) }
	switch {
	case !n.up:
	case s.IntN(2) == 0:
		n.stop(restart)
	default:
		n.crash(n.w.drawUnsynced(s))
		restart()
	}
}

// rollbackRefused reports whether an older release rightly refused the data directory. In
// a seeded run the operator then installs the latest release again.
func (n *simNode) rollbackRefused(err error) bool {
	if !errors.Is(err, wire.ErrNewer) || n.release == compat.Latest() || !n.w.versions.requested {
		return false
	}
	n.w.probe(probeRollbackRefused)
	n.w.fault(n.id, kindNotice, "refused: %v", err)
	if n.w.nemesis != nil {
		n.release = compat.Latest()
		n.startIn(100 * time.Millisecond)
	}
	return true
}

// finalize runs `cluster upgrade`, whether or not the cluster is ready for it.
func (o *operator) finalize(*stream) func() {
	v := &o.r.w.versions
	if v.acknowledged {
		return nil
	}
	v.requested = true
	o.c.ask(&call.UpgradeCluster{}, 3*time.Second, func(result call.ClientResult, err *model.Error) {
		if err == nil && result.(*call.UpgradeClusterResult).To == compat.Latest() {
			v.acknowledged = true
		} else if err != nil && err.Code == model.FailedPrecondition {
			o.r.w.probe(probeUpgradeRefused)
		}
	})
	return nil
}

// useGatedFeature gives a topic unlimited retention. That must fail before the
// upgrade is finalized, and must not be refused once the upgrade was acknowledged.
func (o *operator) useGatedFeature(s *stream) func() {
	w := o.r.w
	upgraded := w.versions.acknowledged
	update := &call.UpdateTopic{Name: w.opts.Topics[0].Name,
		Settings: model.TopicSettings{RetentionTime: model.RetentionForever}}
	if w.opts.Topics[0].RetentionTime != 0 {
		return nil // the run checks that this topic's messages expire
	}
	// The call is not part of the history: no run lasts as long as the default retention.
	w.call(w.nodes[s.IntN(len(w.nodes))], "operator", &call.Admin{Request: update}, 3*time.Second,
		func(_ call.ClientResult, err *model.Error) {
			switch {
			case err == nil && w.versions.allowed < compat.V2:
				w.violate(featureGated, "retention forever was accepted at cluster version %d", w.versions.allowed)
			case err == nil:
				w.probe(probeFeatureUsed)
			case err.Code == model.FailedPrecondition && upgraded:
				w.violate(featureGated, "retention forever was refused after the upgrade: %v", err)
			case err.Code == model.FailedPrecondition:
				w.probe(probeFeatureRefused)
			}
		})
	return nil
}

// interruptUpgrade may inject a fault just after node n began a step of the finalization.
func (w *World) interruptUpgrade(n *simNode) {
	u, m, s := w.opts.Operator.Upgrade, w.nemesis, w.versions.faults
	if m == nil || !s.hit(u.Interrupt) {
		return
	}
	other := w.nodes[s.IntN(len(w.nodes))]
	fault := Strike{Kind: pick(s, strikeCrash, strikeCrash, strikePowerCut, strikeIsolate, strikeFull, strikeWipe),
		Node: pick(s, n, n, other).id, Unsynced: []string{string(w.drawUnsynced(s))}}
	w.loop.after(s.between(0, 2*w.opts.Disk.MaxSync), func() {
		if m.stopped {
			return
		}
		w.probe(probeUpgradeInterrupted)
		if s.IntN(3) == 0 {
			other.switchRelease(u.From, s)
		} else if undo := m.carryOut(&fault); undo != nil {
			w.loop.after(s.about(time.Second), func() {
				if !m.stopped {
					undo()
				}
			})
		}
	})
}

// completeUpgrade installs the latest release everywhere and finalizes, after faults have ended.
func (o *operator) completeUpgrade() {
	w := o.r.w
	if w.opts.Operator.Upgrade.Finalize == 0 {
		return
	}
	for _, n := range w.outdated() {
		n.switchRelease(compat.Latest(), w.versions.faults)
	}
	if o.finalize(nil); !w.versions.acknowledged {
		w.loop.after(time.Second, o.completeUpgrade)
	}
}

// upgradeIncomplete names a node that has not reached the version that the operator asked for.
func (w *World) upgradeIncomplete() string {
	if w.opts.Operator.Upgrade.Finalize == 0 {
		return ""
	}
	for _, n := range w.nodes {
		if n.up && compat.Active(n.host.Shard().Catalog()) < compat.Latest() {
			return fmt.Sprintf("upgrade incomplete: %s is not at cluster version %d", n.id, compat.Latest())
		}
	}
	return ""
}
