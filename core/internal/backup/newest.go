package backup

import (
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

// LoadNewest reads the newest intact manifest of one of this cluster's groups, and the raft index at which it was
// written. If there is none, the index is 0. The data is nil if the group had nothing to save.
func LoadNewest(s *tier.Service, g model.GroupID, done func(index uint64, written model.Wall, data []byte, err error)) {
	load(s, s.Cluster, g, func(l loaded, err error) {
		index, _, _, _ := tier.ParseName(l.key)
		done(index, l.written, l.data, err)
	})
}
