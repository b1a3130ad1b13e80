package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
)

func init() { handlers["snapshot"] = (*scenario).snapshot }

// snapshot create|delete|list REF [NAME] prints the snapshots it is about.
func (s *scenario) snapshot(c *command) {
	var q call.Client
	switch what, ref := c.arg("create, delete or list"), c.arg("topic/name"); what {
	case "create", "delete":
		q = &call.Snapshot{Subscription: ref, Name: c.arg("name"), Forget: what == "delete"}
	case "list":
		q = &call.ListSnapshots{Subscription: ref}
	default:
		c.fail("%q is not one of create, delete, list", what)
	}
	result, err := s.askNow(s.client(c, "c1"), q, c.duration("timeout", 5*time.Second))
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, k := range result.(*call.SnapshotsResult).Snapshots {
		at := make([]string, 0, len(k.Cursors))
		for _, p := range k.Cursors {
			at = append(at, fmt.Sprintf("%d@%d", p.Partition, p.Offset))
		}
		s.print("%s %s", k.Name, strings.Join(at, ","))
	}
}
