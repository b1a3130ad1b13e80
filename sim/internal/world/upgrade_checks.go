package world

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/replica"
	"github.com/tapedeck/tapedeck/node"
	"github.com/tapedeck/tapedeck/sim/internal/random"
	"github.com/tapedeck/tapedeck/sim/simdisk"
)

// Invariants of cluster versions.
const (
	formatGated    = "no newer format before finalization"
	packetMarked   = "packets declare their version"
	versionDurable = "directory version is durable first"
	allPrepared    = "all nodes prepared before finalization"
)

// Versions is what the simulator knows about the progress of an upgrade.
type Versions struct {
	Allowed      compat.Version // the highest that any node may write or send
	Requested    bool           // nodes may have prepared
	Acknowledged compat.Version // the highest that the operator was told is active
	founded      bool           // a node has had a catalog
	advertised   map[model.DiskID]compat.Version
	Faults       *random.Stream
}

func newVersions(w *World) Versions {
	from := cmp.Or(w.Opts.Operator.Upgrade.From, compat.Latest())
	return Versions{Allowed: from, Acknowledged: from,
		advertised: map[model.DiskID]compat.Version{}, Faults: w.Stream("upgrade faults")}
}

// observeReleases allows a cluster that does not exist yet any version that all its nodes have supported. A node
// stores and sends that version before a catalog shows it, and another node can roll back meanwhile.
func (w *World) observeReleases() {
	if w.Versions.founded {
		return
	}
	common := compat.Latest()
	for _, n := range w.Nodes {
		n.newestRelease = max(n.newestRelease, n.Release)
		common = min(common, n.newestRelease)
	}
	w.Versions.Allowed = max(w.Versions.Allowed, common)
}

// observeFounding narrows the allowed versions to that of the first catalog.
func (w *World) observeFounding(catalog call.Catalog) {
	v := &w.Versions
	if v.founded {
		return
	}
	if active := catalog.ClusterVersion(); active <= v.Allowed {
		v.Acknowledged = max(v.Acknowledged, active)
	}
	v.Allowed = v.Acknowledged
	v.founded = true
}

// checkFinalization runs when the metadata leader starts to use the version that it has prepared.
func (n *Node) checkFinalization() {
	target := n.Host.Shard().Load().PreparedVersion
	for _, member := range n.Host.Shard().Nodes() {
		if member.ID != n.ID && n.World.Versions.advertised[member.Disk] < target {
			n.World.Violate(allPrepared, "%s finalizes the upgrade, but %s has not prepared", n.ID, member.ID)
		}
	}
	n.World.Versions.Allowed = max(n.World.Versions.Allowed, target)
}

// checkPacketVersion checks that an older release either understands a packet or drops all of it.
func (n *Node) checkPacketVersion(view core.PacketView, packet []byte, hasRaftData bool) {
	n.checkAllowed("a packet", view.Version, nil)
	if view.Prepared > compat.V1 {
		// An old copy of the directory advertises less, until it is refused.
		n.World.Versions.advertised[view.From.Disk] = max(n.World.Versions.advertised[view.From.Disk], view.Prepared)
		n.checkDurable("advertises", compat.Directory{Prepared: view.Prepared})
	}
	needed := view.CallVersion
	if hasRaftData && view.Version < compat.Latest() {
		decoded, _ := core.DecodePacket(packet) // the caller has checked that it decodes
		for _, m := range decoded.Raft {
			v, err := (&replica.Message{Message: m.Message}).ClusterVersion(m.Group)
			n.checkAllowed("a raft message", v, err)
			needed = max(needed, v)
		}
	}
	if needed > view.Version {
		n.World.Violate(packetMarked, "%s sends data of version %d in a packet of version %d", n.ID, needed, view.Version)
	}
}

// checkStored takes the version of a durable entry or of an applied state.
func (n *Node) checkStored(v compat.Version, err error) {
	n.checkAllowed("an entry or snapshot", v, err)
	if v > compat.V1 {
		n.checkDurable("stores data of", compat.Directory{Prepared: v, InUse: v})
	}
}

func (n *Node) checkAllowed(what string, v compat.Version, err error) {
	if err != nil {
		n.World.Violate(formatGated, "%s has %s that is not in the table of core/compat: %v", n.ID, what, err)
	} else if v > n.World.Versions.Allowed {
		n.World.Violate(formatGated, "%s has %s of version %d at cluster version %d", n.ID, what, v, n.World.Versions.Allowed)
	}
}

// checkDurable checks that IDENTITY would hold at least the given versions after a power failure.
func (n *Node) checkDurable(action string, want compat.Directory) {
	holds := func() bool { return n.durableVersion.Prepared >= want.Prepared && n.durableVersion.InUse >= want.InUse }
	if holds() {
		return
	}
	crashed := n.Disk.Clone()
	crashed.Heal()
	crashed.Crash(simdisk.CrashMode{Keep: simdisk.KeepNone}, nil)
	var err error
	if n.durableVersion, err = node.VersionOf(crashed.FS()); !holds() {
		n.World.Violate(versionDurable, "%s %s version %d, but its IDENTITY file holds %+v (error: %v)",
			n.ID, action, want.Prepared, n.durableVersion, err)
	}
}
