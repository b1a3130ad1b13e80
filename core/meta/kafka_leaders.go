package meta

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// setKafkaLeaders gives the partitions whose leader changes one new epoch. It ignores deleted partitions, and
// nodes that have lost their listener since the proposal.
func (s *state) setKafkaLeaders(r *call.SetKafkaLeaders) {
	epoch := model.LeaderEpoch(s.nextTopic)
	changed := false
	for _, leader := range r.Leaders {
		old, exists := s.Group(leader.Group)
		isPartition := exists && old.Kind == model.GroupPartition
		if !isPartition || old.KafkaLeader.Node == leader.Node || !model.IsBroker(s, leader.Node) {
			continue
		}
		g := *old
		g.KafkaLeader = model.KafkaLeader{Node: leader.Node, Epoch: epoch}
		s.putGroup(&g)
		changed = true
	}
	if changed {
		s.nextTopic++
	}
}

// presetKafkaLeaders records the preferred leaders of new partitions. Those usually win the first election, so the
// first clients of a topic see no change of epoch.
func (s *state) presetKafkaLeaders(t *model.Topic, groups []*model.Group) {
	if !s.recordsKafkaLeaders() || t.IsHidden() {
		return
	}
	for _, g := range groups {
		if preferred := g.Replicas[0].Node; model.IsBroker(s, preferred) {
			g.KafkaLeader = model.KafkaLeader{Node: preferred, Epoch: model.LeaderEpoch(t.ID)}
		}
	}
}

// codeKafkaLeaders follows the groups in a version 5 snapshot.
func (s *state) codeKafkaLeaders(c *wire.Codec) {
	if c.Err != nil {
		return
	}
	for _, g := range s.groups {
		wire.String(c, &g.KafkaLeader.Node)
		wire.Uint(c, &g.KafkaLeader.Epoch)
	}
}
