package sim

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/model"
)

func init() { handlers["store"] = (*scenario).store }

// store down|stall|up, store list TOPIC/P, store lose|corrupt TOPIC/P [offset=0]
func (s *scenario) store(c *command) {
	b := s.w.objects
	if b.store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	action := c.arg("action")
	if action == "down" || action == "stall" || action == "up" {
		b.down, b.stalled = action == "down", action == "stall"
		return
	}
	if !slices.Contains([]string{"list", "lose", "corrupt"}, action) {
		c.fail("unknown action %q; use down, stall, up, list, lose or corrupt", action)
	}
	name, offset := c.arg("topic/partition"), model.Offset(c.num("offset", 0))
	if s.groups[name] == 0 {
		c.fail("unknown partition %q", name)
	}
	for _, o := range b.store.Objects("") {
		k, page := parseObjectKey(o.Key), strings.HasSuffix(o.Key, ".page")
		switch {
		case k.group != s.groups[name] || k.manifest:
		case action == "list" && page:
			s.print("page [%d, %d)", k.first, k.second)
		case action == "list":
			s.print("object [%d, %d)", k.first, k.second)
		case page || offset < k.first || offset >= k.second:
		case action == "lose":
			b.damaged = true
			b.store.Lose(o.Key)
		default:
			b.damaged = true
			b.store.Corrupt(o.Key)
		}
	}
}
