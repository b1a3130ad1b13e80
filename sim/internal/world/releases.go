package world

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// Probes of upgrades.
const (
	probeNodeUpgraded    = "node upgraded"
	probeNodeRolledBack  = "node rolled back"
	ProbeRollbackRefused = "rollback refused"
	ProbeUpgradeRefused  = "upgrade refused"
)

// Outdated returns the nodes that do not have the latest release.
func (w *World) Outdated() []*Node {
	return slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return n.Release == compat.Latest() })
}

// OlderRelease is the release to roll back to: the one that the nodes started with.
func (w *World) OlderRelease() compat.Version {
	return cmp.Or(w.Opts.Operator.Upgrade.From, compat.Latest())
}

// SwitchRelease installs a release and, if the node is running, stops or kills it and starts it again.
func (n *Node) SwitchRelease(release compat.Version, s *random.Stream) {
	switch release = cmp.Or(release, compat.Latest()); {
	case release == n.Release:
		return
	case release > n.Release:
		n.World.Probe(probeNodeUpgraded)
	default:
		n.World.Probe(probeNodeRolledBack)
	}
	n.Release = release
	n.World.Fault(n.ID, KindNotice, "release for cluster version %d installed", release)
	restart := func() { n.StartIn(s.Between(0, 300*time.Millisecond)) }
	switch {
	case !n.Up:
	case s.IntN(2) == 0:
		n.Stop(restart)
	default:
		n.Crash(n.World.DrawUnsynced(s))
		restart()
	}
}

// rollbackRefused reports whether an older release rightly refused the data directory. In
// a seeded run the operator then installs the latest release again.
func (n *Node) rollbackRefused(err error) bool {
	v := &n.World.Versions
	if !errors.Is(err, wire.ErrNewer) || n.Release == compat.Latest() || !v.Requested && n.Release >= v.Allowed {
		return false
	}
	n.World.Probe(ProbeRollbackRefused)
	n.World.Fault(n.ID, KindNotice, "refused: %v", err)
	if n.World.Nemesis != nil {
		n.Release = compat.Latest()
		n.StartIn(100 * time.Millisecond)
	}
	return true
}

// UpgradeIncomplete names a node that has not reached the version that the operator asked for.
func (w *World) UpgradeIncomplete() string {
	if w.Opts.Operator.Upgrade.Finalize == 0 {
		return ""
	}
	for _, n := range w.Nodes {
		if !n.Up {
			continue
		}
		if c := n.Host.Shard().Catalog(); c == nil || c.ClusterVersion() < compat.Latest() {
			return fmt.Sprintf("upgrade incomplete: %s is not at cluster version %d", n.ID, compat.Latest())
		}
	}
	return ""
}
