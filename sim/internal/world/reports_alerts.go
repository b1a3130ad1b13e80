package world

import (
	"slices"

	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

// Alert is the name of a rule in deploy/monitoring/alerts.yml.
type Alert string

// The alerts whose conditions the simulator evaluates.
const (
	PeerUnreachable             Alert = "TapedeckPeerUnreachable"
	NoMetadataLeader            Alert = "TapedeckNoMetadataLeader"
	PartitionsLeaderless        Alert = "TapedeckPartitionsLeaderless"
	PartitionsUnderReplicated   Alert = "TapedeckPartitionsUnderReplicated"
	CoordinatorLeaderless       Alert = "TapedeckCoordinatorLeaderless"
	SystemGroupsUnderReplicated Alert = "TapedeckSystemGroupsUnderReplicated"
	DiskLow                     Alert = "TapedeckDiskLow"
)

// FiringAlerts returns the alerts whose conditions hold for the metrics of the given running nodes.
func FiringAlerts(nodes ...*Node) map[Alert]bool {
	firing := map[Alert]bool{}
	set := func(a Alert, holds bool) { firing[a] = firing[a] || holds }
	for _, n := range nodes {
		h := n.Host.Shard().Health()
		set(DiskLow, n.Host.Shard().Load().DiskLow)
		set(PeerUnreachable, slices.ContainsFunc(h.Peers, func(p core.PeerHealth) bool { return !p.Up }))
		if h.MetadataLeader == "" {
			firing[NoMetadataLeader] = true
			continue // the other rules ignore such a node
		}
		for _, g := range h.Groups {
			underReplicated, leaderless := alertsFor(g.Kind)
			set(underReplicated, g.UnderReplicated)
			set(leaderless, g.Leaderless)
		}
	}
	return firing
}

func alertsFor(kind model.GroupKind) (underReplicated, leaderless Alert) {
	switch kind {
	case model.GroupPartition:
		return PartitionsUnderReplicated, PartitionsLeaderless
	case model.GroupCoordinator:
		return SystemGroupsUnderReplicated, CoordinatorLeaderless
	default:
		return SystemGroupsUnderReplicated, NoMetadataLeader
	}
}
