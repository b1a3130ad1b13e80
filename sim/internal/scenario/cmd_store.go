package scenario

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/world"
)

// store down|stall|up, store list TOPIC/P, store lose|corrupt TOPIC/P [offset=0]
func (s *scenario) store(c *command) {
	b := s.World.Objects
	if b.Store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	action := c.arg("action")
	if action == "down" || action == "stall" || action == "up" {
		b.Down, b.Stalled = action == "down", action == "stall"
		return
	}
	if !slices.Contains([]string{"list", "lose", "corrupt"}, action) {
		c.fail("unknown action %q; use down, stall, up, list, lose or corrupt", action)
	}
	name, offset := c.arg("topic/partition"), model.Offset(c.num("offset", 0))
	if s.groups[name] == 0 {
		c.fail("unknown partition %q", name)
	}
	for _, o := range b.Store.Objects("") {
		k, page := world.ParseObjectKey(o.Key), strings.HasSuffix(o.Key, ".page")
		switch {
		case k.Group != s.groups[name] || k.Manifest:
		case action == "list" && page:
			s.print("page [%d, %d)", k.First, k.Second)
		case action == "list":
			s.print("object [%d, %d)", k.First, k.Second)
		case page || offset < k.First || offset >= k.Second:
		case action == "lose":
			b.Damaged = true
			b.Store.Lose(o.Key)
		default:
			b.Damaged = true
			b.Store.Corrupt(o.Key)
		}
	}
}

// tiers TOPIC prints the offsets of each partition in the object store and on disk.
func (s *scenario) tiers(c *command) {
	result, err := s.askNow(s.client(c, "operator"), &call.GetTopic{Name: c.arg("topic")}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	topic := result.(*call.GetTopicResult)
	if topic.Tiering.Warning != "" {
		s.print("%s", topic.Tiering.Warning)
	} else {
		s.print("local retention %v", topic.Tiering.LocalRetention)
	}
	for _, p := range topic.Partitions {
		if p.Err != nil {
			s.print("%d %s", p.Partition, failure(p.Err))
		} else if t := p.Tier; t != nil {
			s.print("%d store [%d, %d) disk [%d, %d)%s", p.Partition, p.LogStart, t.TieredEnd, t.LocalStart,
				p.HighWatermark, strings.TrimSuffix(": "+t.Problem, ": "))
		}
	}
}

// destroy replaces all nodes by a new, empty cluster on the same object store.
func (s *scenario) destroy(c *command) {
	if s.World.Objects.Store == nil {
		c.fail("needs a cluster with store=LATENCY")
	}
	s.World.CloseEngines()
	s.Runner = s.Successor(s.World.Objects.Store.Clone(), s.see.Line)
	clear(s.calls)
}

// restore [own=true] runs `tapedeck restore` and prints its report.
func (s *scenario) restoreCluster(c *command) {
	finished := false
	q := &call.Restore{TakeOwnership: c.choice("own", "false", "true") == "true"}
	s.Restore(s.client(c, "operator"), q, func(result call.ClientResult, err *model.Error) {
		if finished = true; err != nil {
			s.print("%s", failure(err))
			return
		}
		report := result.(*call.RestoreStatus)
		for _, p := range report.Partitions {
			s.print("%s/%d recovered [%d, %d)", p.Topic, p.Partition, p.Start, p.End)
		}
		for _, sub := range report.Subscriptions {
			s.print("%s clamped %d", sub.Ref, sub.Clamped)
		}
	})
	if stuck := s.Until(&finished, "the restore"); stuck != "" {
		s.print("%s", stuck)
	}
}

// flags NODE store=none|other|same sets a node's --object-store for its later starts.
func (s *scenario) flags(c *command) {
	s.World.FlagMistake.Set(model.NodeID(c.arg("node")), c.choice("store", "same", "none", "other"))
}
