package world

import (
	"fmt"
	"path"
	"strings"

	"github.com/tapedeck/tapedeck/core/partition"
)

// CheckSegmentFiles requires of an idle node that each segment with messages begins a file. A file that spans two
// segments would keep the first one on the disk after its deletion.
func (n *Node) CheckSegmentFiles() {
	// A roll does not divide the large batches that were written to the file before their commit.
	mayWriteEarly := n.World.Opts.Limits.StraightBytes > 0 || n.World.Opts.Harm.MixedSettings > 0
	if !n.Up || mayWriteEarly {
		return
	}
	starts := map[string]bool{}
	for _, f := range n.Disk.Files() {
		starts[strings.TrimSuffix(f.Name, path.Ext(f.Name))] = true
	}
	shard := n.Host.Shard()
	for _, g := range shard.Replicas() {
		m, ok := shard.Replica(g).View().Machine.(*partition.Machine)
		if !ok {
			continue
		}
		for _, s := range m.Segments() {
			hasLocalMessages := m.LocalStart() <= s.Base && s.Base < m.Next()
			if hasLocalMessages && !starts[fmt.Sprintf("segments/%d/%020d", g, s.Base)] {
				n.World.Violate("each segment begins a file", "%s has no file for offset %d of group %d", n.ID, s.Base, g)
			}
		}
	}
}
