package services

import (
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/core"
	"github.com/tapedeck/tapedeck/core/model"
)

// stoppingSign is the sign of life of a node that is heard, but takes no requests. Its packets do not say why.
const stoppingSign = "it says that it is stopping, or that its disk has stalled"

// clusterConditions is what the shard adds to the gateway's view of the cluster. It shares no memory with the shard.
type clusterConditions struct {
	lacksReplicas, recovered, unrepaired map[model.GroupID]bool // the groups with that flag of GroupInfo

	storeFails bool
	stopping   []model.NodeID
}

func conditionsOf(shard *core.Shard) clusterConditions {
	c := clusterConditions{lacksReplicas: map[model.GroupID]bool{}, recovered: map[model.GroupID]bool{},
		unrepaired: shard.UnrepairedGroups(), storeFails: shard.StoreFails(), stopping: shard.StoppingPeers()}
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

func (c clusterConditions) mark(view *tapedeckv1.GetClusterResponse) {
	view.ObjectStoreUnusable = c.storeFails
	for _, n := range view.GetNodes() {
		n.ObjectStoreUnusable = c.storeFails && n.GetId() == view.GetSelf()
		isUnexplained := !n.GetReachable() && n.GetSignOfLife() == ""
		if isUnexplained && slices.Contains(c.stopping, model.NodeID(n.GetId())) {
			n.SignOfLife = stoppingSign
		}
	}
	for _, g := range view.GetGroups() {
		id := model.GroupID(g.GetId())
		g.LacksReplicas = c.lacksReplicas[id]
		g.Recovered = c.recovered[id]
		g.Unrepaired = c.unrepaired[id]
	}
}
