package gateway

import (
	"slices"
	"sort"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (g *Gateway) getRouting(rq *request, c *call.GetRouting) {
	wantsTopics := c.AllTopics || len(c.Topics) > 0 || len(c.TopicIDs) > 0
	if !wantsTopics || !g.canForward(model.MetaGroup) {
		g.reply(rq, g.routing(rq, c), nil)
		return
	}
	until := min(g.h.Now().Add(c.Wait), rq.deadline)
	g.refresh(rq, func(err *model.Error) {
		g.replyAfterFailover(rq, c, err == nil, until) // after a failure, stale routes are better than none
	})
}

// replyAfterFailover holds the routes back while they lead to a broker that has just failed. Some clients ask only a
// few times before they fail their records.
func (g *Gateway) replyAfterFailover(rq *request, c *call.GetRouting, isCurrent bool, until model.Mono) {
	routing := g.routing(rq, c)
	routing.Current = isCurrent
	if g.h.Now() >= until || !awaitsFailover(routing) {
		g.reply(rq, routing, nil)
		return
	}
	g.addWaiter(rq, g.h.Catalog().Version()+1, until, func(err *model.Error) {
		if err != nil { // the catalog has not changed
			g.reply(rq, routing, nil)
			return
		}
		g.replyAfterFailover(rq, c, isCurrent, until)
	})
}

// awaitsFailover reports whether a partition's Kafka leader is unreachable and can be replaced.
func awaitsFailover(routing *call.GetRoutingResult) bool {
	reachable := map[model.NodeID]bool{}
	for _, b := range routing.Brokers {
		reachable[b.Node] = b.Reachable
	}
	isFailingOver := func(p call.PartitionRouting) bool {
		return p.KafkaLeader.Node != "" && !reachable[p.KafkaLeader.Node] && !p.Offline
	}
	hasFailover := func(t call.TopicRouting) bool { return slices.ContainsFunc(t.Partitions, isFailingOver) }
	return !routing.Isolated && slices.ContainsFunc(routing.Topics, hasFailover)
}

func (g *Gateway) routing(rq *request, c *call.GetRouting) *call.GetRoutingResult {
	catalog := g.h.Catalog()
	nodes := catalog.Nodes()
	out := &call.GetRoutingResult{Self: g.h.Self(), NodeCount: len(nodes), Isolated: !g.canForward(model.MetaGroup),
		ClusterVersion: catalog.ClusterVersion()}
	for _, b := range model.BrokersOf(catalog) {
		if i := slices.IndexFunc(nodes, func(n *model.Node) bool { return n.ID == b.Node }); i >= 0 && b.Address != "" {
			out.Brokers = append(out.Brokers, call.BrokerStatus{Broker: b, Rack: nodes[i].Rack,
				Reachable: g.responds(b.Node), Draining: nodes[i].Draining || nodes[i].Leaving})
		}
	}
	var topics []*model.Topic
	if c.AllTopics {
		topics = pageOfTopics(catalog.Topics(), c, visibleTopics(requestHost{g, rq}))
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.Topics))) {
		if t, ok := catalog.Topic(name); ok {
			topics = append(topics, t)
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(c.TopicIDs))) {
		if t, ok := catalog.TopicByID(id); ok {
			topics = append(topics, t)
		}
	}
	for _, t := range topics {
		if !t.Detached && !t.IsHidden() {
			out.Topics = append(out.Topics, g.topicRouting(t))
		}
	}
	return out
}

func pageOfTopics(all []*model.Topic, c *call.GetRouting, isVisible func(*model.Topic) bool) (page []*model.Topic) {
	first := sort.Search(len(all), func(i int) bool { return all[i].Name >= c.From })
	partitions := 0
	for _, t := range all[first:] {
		if c.MinPartitions > 0 && partitions > c.MinPartitions {
			break
		}
		if !t.Detached && isVisible(t) {
			page = append(page, t)
			partitions += len(t.Partitions)
		}
	}
	return page
}

func (g *Gateway) topicRouting(t *model.Topic) call.TopicRouting {
	out := call.TopicRouting{Name: t.Name, ID: t.ID, Partitions: make([]call.PartitionRouting, len(t.Partitions))}
	for i, id := range t.Partitions {
		p := &out.Partitions[i]
		p.Group = id
		if p.Leader, _ = g.h.Leader(id); p.Leader == "" {
			p.Leader = g.leaders[id]
		}
		p.Offline = !g.canForward(id)
		if group, ok := g.h.Catalog().Group(id); ok {
			for _, r := range group.Replicas {
				p.Replicas = append(p.Replicas, r.Node)
				if r.ID == group.Change.Remove {
					p.Removing = r.Node
				}
			}
			p.Adding = group.Change.Add.Node
			p.KafkaLeader = group.KafkaLeader
		}
	}
	return out
}

// responds reports whether packets get to a node and back. A node that is only heard may not hear this one.
func (g *Gateway) responds(n model.NodeID) bool { return g.serves(n) && g.h.Responsive(n) }

// canForward reports whether this node can expect a response from a group's leader. Unlike mayLead, it does not
// trust a remembered leader, which outlasts a network partition.
func (g *Gateway) canForward(id model.GroupID) bool {
	leader, known := g.leader(id)
	if known && leader != g.h.Self() && g.responds(leader) {
		return true
	}
	group, ok := g.h.Catalog().Group(id)
	if !ok {
		return true
	}
	if leadsDuringChange := known && leader == g.h.Self() && group.Change.ID != 0; leadsDuringChange {
		return true // the catalog's replicas may not be the voters
	}
	return group.GoesOnWithout(0, func(r model.Replica) bool { return g.responds(r.Node) })
}
