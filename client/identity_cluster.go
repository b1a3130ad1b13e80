package client

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"sync"

	"github.com/tapedeck/tapedeck/core/model"
)

// identityError reports that an address was not used.
type identityError struct {
	// Mismatch is true if the node is in another cluster, and false if its
	// cluster cannot be determined at the moment.
	Mismatch bool
	Message  string
}

// Error implements error.
func (e *identityError) Error() string { return e.Message }

// clusterIdentity is the identity of a client's cluster. It is safe for concurrent use.
type clusterIdentity struct {
	pinned bool // id comes from the configuration

	mu sync.RWMutex
	id string // empty while unknown

	recovery uint64 // the highest model.RecoveryHeader
}

// newClusterIdentity returns the cluster with the given id. If id is empty, the first
// configured address that responds decides.
func newClusterIdentity(id string) (*clusterIdentity, error) {
	c := &clusterIdentity{pinned: id != ""}
	if c.pinned {
		number, err := strconv.ParseUint(id, 16, 64)
		if c.id = model.FormatClusterID(number); err != nil || len(id) != len(c.id) {
			return nil, fmt.Errorf("cluster id %q must be 16 hexadecimal digits", id)
		}
	}
	return c, nil
}

// ID returns the cluster id, or "" while it is unknown.
func (c *clusterIdentity) ID() string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.id
}

// report is a node's response to the identity request.
type report struct {
	id string // empty from a node that has no cluster yet
	// opaque means that the server does not offer GetCluster. It may be a proxy
	// that allows only some calls, or a test double.
	opaque bool
	header http.Header
}

func (r report) empty() bool { return r.id == "" }

// admit decides whether the node at address may get requests, and learns from its report.
func (c *clusterIdentity) admit(address string, configured bool, r report) *identityError {
	c.mu.Lock()
	defer c.mu.Unlock()
	refuse := func(mismatch bool, format string, args ...any) *identityError {
		return &identityError{Mismatch: mismatch, Message: address + " " + fmt.Sprintf(format, args...)}
	}
	undecided := c.id == ""
	switch {
	case undecided && (configured || r.empty()):
	case r.empty() && r.opaque && configured && !c.pinned:
	case r.empty():
		return refuse(false, "does not report a cluster")
	case undecided:
		return refuse(false, "cannot be matched to this client's cluster")
	case c.id != r.id:
		return refuse(true, "belongs to cluster %.32s, not to cluster %s", r.id, c.id)
	}
	c.id = cmp.Or(c.id, r.id)
	return nil
}
