package call

import (
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/wire"
)

// UpgradeCluster raises the cluster version to the highest that the nodes support. It is
// refused unless all nodes are reachable and support that version.
type UpgradeCluster struct {
	DryRun bool // run the checks and change nothing
}

func (c *UpgradeCluster) client() *row { return rowOf(c) }

// UpgradeClusterResult is the response to UpgradeCluster. From equals To if there was nothing to do.
type UpgradeClusterResult struct{ From, To compat.Version }

// SetClusterVersion is the metadata command that finalizes an upgrade. It never lowers the version.
type SetClusterVersion struct{ Version compat.Version }

// Kind implements Request.
func (m *SetClusterVersion) Kind() Kind { return kindOf(m) }

// Code implements wire.Coder.
func (m *SetClusterVersion) Code(c *wire.Codec) { wire.Uint(c, &m.Version) }
