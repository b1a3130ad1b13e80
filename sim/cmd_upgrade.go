package sim

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
)

func init() { handlers["upgrade"] = (*scenario).upgrade }

// upgrade runs `cluster upgrade` and prints the versions before and after, or the error.
func (s *scenario) upgrade(c *command) {
	s.w.versions.requested = true
	result, err := s.askNow(s.client(c, "operator"), &call.UpgradeCluster{}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	r := result.(*call.UpgradeClusterResult)
	s.print("cluster version %d -> %d", r.From, r.To)
}

// release reads the version= argument: the highest cluster version that a node's release supports.
func (c *command) release(otherwise compat.Version) compat.Version {
	v := c.num("version", uint64(otherwise))
	if v < uint64(compat.V1) || v > uint64(compat.Latest()) {
		c.fail("version=%d is out of range; use %d to %d", v, compat.V1, compat.Latest())
	}
	return compat.Version(v)
}
