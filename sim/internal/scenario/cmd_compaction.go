package scenario

import (
	"cmp"
	"strconv"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// compact TOPIC [min_lag=DURATION] [max_lag=DURATION] [delete=false] gives a topic the cleanup policy compact, or
// compact,delete.
func (s *scenario) compact(c *command) {
	name := c.arg("topic")
	cleanup := model.Cleanup{Policy: model.CleanupCompact, MinLag: c.duration("min_lag", 0),
		MaxLag: c.duration("max_lag", 0)}
	if c.choice("delete", "false", "true") == "true" {
		cleanup.Policy = model.CleanupCompactDelete
	}
	s.demand(c, &call.Admin{Request: &call.WithOptions{Request: &call.UpdateTopic{Name: name},
		Options: call.Options{Cleanup: cleanup}}, Force: true})
	for _, n := range s.World.Nodes {
		if !n.Up || n.Host.Shard().Catalog() == nil {
			continue
		}
		if t, ok := n.Host.Shard().Catalog().Topic(model.ChunkTopicName(name)); ok {
			for p, id := range t.Partitions {
				s.groups[t.Name+"/"+strconv.Itoa(p)] = id
			}
		}
	}
}

// compaction TOPIC prints the end of each partition's compacted messages, and the cause of a stall.
func (s *scenario) compaction(c *command) {
	topic, ok := resultOf[call.GetTopicResult](s, c, &call.GetTopic{Name: c.arg("topic")})
	if !ok {
		return
	}
	for _, p := range topic.Partitions {
		if p.Err != nil {
			s.print("%d %s", p.Partition, failure(p.Err))
		} else if x := p.Compaction; x != nil {
			s.print("%d compacted %d of %d: %s", p.Partition, x.End, p.HighWatermark, cmp.Or(withoutKeys(x.Problem), "ok"))
		}
	}
}
