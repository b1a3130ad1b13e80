package core

import (
	"github.com/tapedeck/tapedeck/core/capacity"
	"github.com/tapedeck/tapedeck/core/expiry"
	"github.com/tapedeck/tapedeck/core/internal/backup"
	"github.com/tapedeck/tapedeck/core/meta"
	"github.com/tapedeck/tapedeck/core/partition"
	"github.com/tapedeck/tapedeck/core/subscription"
)

// NoteUsage reports how full the catalog and the groups that a shard leads are, and which of its subscriptions expire
// soon. It is for the node's metrics.
func NoteUsage(s *Shard, usage *capacity.Usage, expiring *expiry.Notices) {
	if s.meta == nil {
		return
	}
	meta.NoteUsage(s.meta, s.now.Wall, usage)
	usage.Note(capacity.NodeMessageIDs, "", int64(usedIDs(s.members)), int64(s.cfg.Limits.NodeIDs))
	for _, m := range s.members {
		switch machine := m.machine.(type) {
		case *partition.Machine:
			partition.NoteUsage(machine, m, usage)
		case *subscription.Machine:
			subscription.NoteUsage(machine, m, m.stateBytes, usage, expiring)
		}
		if m.backup != nil {
			// A backup holds the group's state, or less.
			usage.Note(capacity.BackupBytes, "", int64(m.stateBytes), backup.MaxManifestBytes)
		}
	}
}
