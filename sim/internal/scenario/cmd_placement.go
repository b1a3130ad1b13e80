package scenario

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// resize TOPIC replicas=N
func (s *scenario) resize(c *command) {
	s.tell(c, &call.Admin{Request: &call.ResizeTopic{UpdateTopic: call.UpdateTopic{Name: c.arg("topic"),
		Settings: model.TopicSettings{Replicas: uint32(c.num("replicas", 0))}}}})
}

// rebalance [within=30s] waits for the desired placement, or else prints the remaining moves.
func (s *scenario) rebalance(c *command) {
	w := s.World
	for end := w.Loop.Now + c.duration("within", 30*time.Second); w.Loop.Now < end && w.Broken == nil; {
		if w.Run(time.Second, nil); w.Unbalanced() == "" {
			break
		}
	}
	result, err := s.askNow(s.client(c, "operator"), &call.GetRebalance{}, 5*time.Second)
	if err != nil {
		s.print("%s", failure(err))
		return
	}
	for _, m := range result.(*call.RebalanceStatus).Moves {
		s.print("%s %s: %s", m.Reason, m.Name, cmp.Or(m.Blocker, "in progress"))
	}
}

// replicas prints what the catalog places on each node, and the number of moves so far.
func (s *scenario) replicas(*command) {
	cat, why := s.World.Catalog()
	if why != "" {
		s.print("%s", why)
		return
	}
	for _, n := range cat.Nodes() {
		count := map[model.GroupKind]int{}
		for _, g := range cat.Groups() {
			for _, r := range g.Replicas {
				if r.Node == n.ID && !r.Learner {
					count[g.Kind]++
				}
			}
		}
		s.print("%s: partitions=%d coordinators=%d votes=%d", n.ID,
			count[model.GroupPartition], count[model.GroupCoordinator], count[model.GroupMeta])
	}
	s.print("moves=%d", s.World.Placement.Moves)
}

// shares prints how much of each running node's finite disk its replicas fill.
func (s *scenario) shares(*command) {
	for _, n := range s.World.Nodes {
		if !n.Up || n.Harm.Capacity == 0 {
			continue
		}
		var bytes uint64
		for _, g := range n.Host.Shard().Replicas() {
			bytes += n.ReplicaBytes(g)
		}
		s.print("%s: %d%%", n.ID, 100*bytes/n.Harm.Capacity)
	}
}

// status TOPIC prints the replicas and the durability of each partition, and of the scheduled messages.
func (s *scenario) status(c *command) {
	topic, ok := resultOf[call.GetTopicResult](s, c, &call.GetTopic{Name: c.arg("topic")})
	if !ok {
		return
	}
	show := func(name any, p *call.PartitionStatus) {
		state := "ok"
		if p.Err != nil {
			state = failure(p.Err)
		} else if p.AtRisk {
			state = "at risk"
		}
		s.print("%v on %v: %s, can lose %d", name, slices.Sorted(slices.Values(p.Replicas)), state, p.LossesTolerated)
		for _, warning := range p.Warnings {
			s.print("%v: %s", name, warning)
		}
	}
	for i := range topic.Partitions {
		show(i, &topic.Partitions[i])
	}
	if topic.Scheduled != nil {
		show("scheduled", topic.Scheduled)
	}
}

// rebuild NODE
func (s *scenario) rebuild(c *command) {
	s.tell(c, &call.Admin{Request: &call.RebuildNode{Node: model.NodeID(c.arg("node"))}})
}
