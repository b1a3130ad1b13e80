package world

import (
	"fmt"
	"path"
	"strings"

	"github.com/tapedeck/tapedeck/core/partition"
)

// largeBatchBytes is the default of core.Limits.StraightBytes.
const largeBatchBytes = 64 << 10

// SegmentWithoutFile names a segment whose messages do not begin a file, or returns "". A file that spans two segments
// would keep the first one on the disk after its deletion.
func (n *Node) SegmentWithoutFile() string {
	// A large batch is written before its commit, and so before the roll that precedes it in the log.
	anyBatchMayBeLarge := n.World.Opts.Limits.StraightBytes > 0 || n.World.Opts.Harm.MixedSettings > 0
	if !n.Up || anyBatchMayBeLarge {
		return ""
	}
	starts := map[string]bool{}
	mayHaveLargeBatch := map[string]bool{} // by directory
	for _, f := range n.Disk.Files() {
		starts[strings.TrimSuffix(f.Name, path.Ext(f.Name))] = true
		if f.Size >= largeBatchBytes {
			mayHaveLargeBatch[path.Dir(f.Name)] = true
		}
	}
	shard := n.Host.Shard()
	for _, g := range shard.Replicas() {
		dir := fmt.Sprint("segments/", g)
		m, isPartition := shard.Replica(g).View().Machine.(*partition.Machine)
		if !isPartition || mayHaveLargeBatch[dir] {
			continue
		}
		for _, s := range m.Segments() {
			hasLocalMessages := m.LocalStart() <= s.Base && s.Base < m.Next()
			if hasLocalMessages && !starts[fmt.Sprintf("%s/%020d", dir, s.Base)] {
				return fmt.Sprintf("%s has no file that begins with the segment at offset %d of group %d", n.ID, s.Base, g)
			}
		}
	}
	return ""
}
