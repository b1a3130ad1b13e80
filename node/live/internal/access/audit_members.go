package access

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/model"
)

// auditMembers detects nodes that join, or rejoin with an empty data directory. It is not safe for concurrent use.
type auditMembers struct{ disks map[model.NodeID]model.DiskID }

// update returns a record for each node that has joined since the previous call. The first call returns none.
func (m *auditMembers) update(nodes []*model.Node) (joins []auditRecord) {
	disks := make(map[model.NodeID]model.DiskID, len(nodes))
	for _, n := range nodes {
		if disks[n.ID] = n.Disk; m.disks != nil && m.disks[n.ID] != n.Disk {
			joins = append(joins, auditRecord{Event: auditChange, Principal: "node:" + string(n.ID), Action: "JoinCluster",
				Detail: fmt.Sprintf("Address=%s Disk=%x", n.Address, uint64(n.Disk))})
		}
	}
	m.disks = disks
	return joins
}
