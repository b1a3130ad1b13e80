package call

import (
	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
)

// Catalog is all that the metadata's commands have decided, as one node has applied them. It is nil on a node without
// a replica of the metadata.
type Catalog interface {
	model.Catalog
	// ClusterVersion can lag behind the cluster, so use it only to decide what to propose or send.
	ClusterVersion() compat.Version
	Policy() auth.Policy
	Recovery() RecoveryState
}

// PolicyOf returns the policy of a catalog, which may be nil.
func PolicyOf(c Catalog) auth.Policy {
	if c == nil {
		return auth.Policy{}
	}
	return c.Policy()
}
