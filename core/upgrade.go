package core

import (
	"errors"
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/upgrade"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/probe"
	"github.com/tapedeck/tapedeck/core/wire"
)

// This file connects the protocol of core/internal/upgrade to peers, journal and metadata.

// upgrader holds the node's cluster versions, and raises them.
type upgrader struct {
	*env
	s          *Shard
	upgrade    upgrade.State
	finalizeAt model.Mono // the earliest next proposal of SetClusterVersion
}

// prepareUpgrade excludes releases older than v from the data directory and, after the
// fsync, advertises that to all peers.
func (up *upgrader) prepareUpgrade(v compat.Version) {
	s := up.s
	if !up.upgrade.Prepare(v) {
		return
	}
	up.cfg.Probe.Hit(probe.UpgradePreparing)
	s.journal.append(JournalRecord{Type: RecordMark}, true, nil, func() {
		up.upgrade.Synced(v)
		up.info("prepared for cluster version %d: older releases can no longer open this data directory", v)
		for _, p := range s.peers.all {
			s.handshake.sendHello(p, true)
		}
	})
}

// finalizeUpgrade has the metadata leader raise the cluster version once every node is prepared.
func (up *upgrader) finalizeUpgrade(m *member) {
	s := up.s
	target := up.upgrade.Advertisement().Prepared
	if m.id != model.MetaGroup || !m.r.Leading() || target <= s.Catalog().ClusterVersion() || up.now.Mono < up.finalizeAt {
		return
	}
	for _, n := range s.Nodes() {
		if _, prepared := (gateHost{s}).Versions(n); prepared < target {
			return
		}
	}
	up.finalizeAt = up.now.Mono.Add(reportEvery)
	up.cfg.Probe.Hit(probe.UpgradeFinalizing)
	up.useVersion(target)
	s.ownCalls.askMeta(&call.SetClusterVersion{Version: target})
}

// useVersion reports whether the node may hold data of version v, and marks its packets
// accordingly from now on.
func (up *upgrader) useVersion(v compat.Version) bool {
	s := up.s
	if v > up.upgrade.Directory().InUse {
		s.peers.flush() // unfinished packets have the older header
		for _, m := range s.members {
			s.leaders.wake(m)
		}
	}
	return up.upgrade.Use(v)
}

// supports returns an error if v is above the configured maximum.
func (up *upgrader) supports(v compat.Version) error {
	if v > up.cfg.MaxVersion {
		return fmt.Errorf("cluster version %d %w", v, wire.ErrNewer)
	}
	return nil
}

// rejectNewer reports whether err says that a peer's packet needs a newer release. It
// counts every such packet and logs the first from each process.
func (ps *peerSet) rejectNewer(p *peer, err error) bool {
	if !errors.Is(err, wire.ErrNewer) {
		return false
	}
	ps.packetsTooNew++
	if p != nil {
		p.sign.tooNewUntil = ps.now.Mono.Add(reachableFor)
	}
	if p != nil && !p.tooNew {
		p.tooNew = true
		ps.logError("dropping packets from node %s: %v; install the release that node %s runs",
			p.node.ID, err, p.node.ID)
	}
	return true
}

// rejectOlder reports whether a peer's release is too old for this cluster, and logs it once.
func (up *upgrader) rejectOlder(p *peer) bool {
	needed := up.upgrade.Directory().Prepared
	if max(p.versions.Supported, compat.V1) >= needed {
		return false
	}
	if !p.tooOld {
		p.tooOld = true
		up.cfg.Probe.Hit(probe.OlderNodeRejected)
		up.note("node %s needs a newer release: it supports cluster version %d, and this cluster requires version %d",
			p.node.ID, p.versions.Supported, needed)
	}
	return true
}

// isBelowFloor reports whether a peer's release or its cluster is below compat.Floor, according to its hellos.
func (p *peer) isBelowFloor() bool {
	if p.cluster != 0 {
		return p.versions.Prepared < compat.Floor
	}
	return p.versions.Supported < compat.Floor
}

// noteBelowFloor tells once why a node without a cluster neither joins a peer's, nor creates one with it.
func (ps *peerSet) noteBelowFloor(p *peer) {
	if !p.tooOld {
		p.tooOld = true
		ps.note("node %s is below cluster version %d; stop all nodes of its cluster and start them on this release",
			p.node.ID, compat.Floor)
	}
}

// Versions returns what the node last advertised for the data directory that the catalog
// lists, or zeros if that is unknown.
func (h gateHost) Versions(n *model.Node) (supported, prepared compat.Version) {
	a := h.s.upgrader.upgrade.Advertisement()
	if n.ID != h.s.cfg.Self {
		p := h.s.peers.get(n.ID)
		if p == nil || p.inc.Disk != n.Disk {
			return 0, 0
		}
		a = p.versions
	}
	return a.Supported, a.Prepared
}

// Ping reports whether a node was heard after the given time, and otherwise sends it a hello.
func (h gateHost) Ping(n model.NodeID, since model.Mono) bool {
	p := h.s.peers.get(n)
	if p == nil {
		return n == h.s.cfg.Self
	}
	isHeard := p.liveness.HeardAt() > since
	if !isHeard {
		h.s.handshake.sendHello(p, true)
	}
	return isHeard
}

// PrepareUpgrade starts an upgrade for the gateway.
func (h gateHost) PrepareUpgrade(v compat.Version) { h.s.upgrader.prepareUpgrade(v) }
