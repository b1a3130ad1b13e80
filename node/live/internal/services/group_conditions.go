package services

import (
	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

// groupConditions has the groups for which each flag of GroupInfo is set. It shares no memory with the shard.
type groupConditions struct {
	lacksReplicas, recovered, unrepaired map[model.GroupID]bool
}

func conditionsOf(shard *core.Shard) groupConditions {
	c := groupConditions{lacksReplicas: map[model.GroupID]bool{}, recovered: map[model.GroupID]bool{},
		unrepaired: shard.UnrepairedGroups()}
	catalog := shard.Catalog()
	if catalog == nil {
		return c
	}
	for _, loss := range shard.Recovery().Losses {
		c.recovered[loss.Group] = true
	}
	for _, g := range catalog.Groups() {
		if t, ok := catalog.TopicByID(g.Topic); ok && len(g.Replicas) < int(t.Settings.Replicas) {
			c.lacksReplicas[g.ID] = true
		}
	}
	return c
}

func (c groupConditions) mark(groups []*tapedeckv1.GroupInfo) {
	for _, g := range groups {
		id := model.GroupID(g.GetId())
		g.LacksReplicas = c.lacksReplicas[id]
		g.Recovered = c.recovered[id]
		g.Unrepaired = c.unrepaired[id]
	}
}
