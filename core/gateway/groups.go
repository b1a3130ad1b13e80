package gateway

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/consumergroup"
	"github.com/tapedeck/tapedeck/core/internal/tier"
	"github.com/tapedeck/tapedeck/core/model"
)

func (g *Gateway) consumerGroup(rq *request, c call.GroupCall) {
	if err := consumergroup.Validate(c); err != nil {
		g.reply(rq, nil, err)
		return
	}
	coordinator := call.GroupCoordinator(c.GroupName(), call.CountCoordinators(g.h.Catalog()))
	// A client sends one request at a time to its coordinator, so waiting for a leader would keep it at this node.
	if !g.canForward(coordinator) {
		g.reply(rq, nil, g.noLeader(coordinator, 0))
		return
	}
	switch c := c.(type) {
	case *call.CommitOffsets:
		g.withTopics(rq, func() { g.commitOffsets(rq, coordinator, c) })
	case *call.GetGroup:
		g.withTopics(rq, func() {
			askForGroup(g, rq, c, func(d *call.GroupDescription) { g.describeGroup(rq, c, d) })
		})
	case *call.DeleteGroup:
		deleteGroup(g, rq, coordinator, c)
	case *call.JoinGroup:
		join := *c
		join.Principal = g.groupPrincipal(rq)
		join.Revision = 0
		g.joinGroup(rq, coordinator, &join)
	case *call.ConsumerHeartbeat:
		g.consumerHeartbeat(rq, coordinator, *c)
	case *call.SyncGroup:
		sync := *c
		sync.Principal = g.groupPrincipal(rq)
		g.awaitRebalance(rq, coordinator, &sync)
	default:
		g.forward(rq, coordinator, c)
	}
}

func (g *Gateway) awaitRebalance(rq *request, coordinator model.GroupID, req call.Request) {
	g.ask(rq, coordinator, req, call.MaxGroupWait, func(resp call.Response, err *model.Error) { g.reply(rq, resp, err) })
}

func (g *Gateway) joinGroup(rq *request, coordinator model.GroupID, join *call.JoinGroup) {
	g.ask(rq, coordinator, join, call.MaxGroupWait, func(resp call.Response, err *model.Error) {
		joined, _ := resp.(*call.GroupJoined)
		if err != nil || joined.Confirm == 0 {
			g.reply(rq, resp, err)
			return
		}
		confirmed := *join
		confirmed.Revision = joined.Confirm
		g.awaitRebalance(rq, coordinator, &confirmed)
	})
}

func (g *Gateway) consumerHeartbeat(rq *request, coordinator model.GroupID, c call.ConsumerHeartbeat) {
	c.Principal = g.groupPrincipal(rq)
	c.Viewer, c.MapVersion, c.Revision = auth.Viewer{}, 0, 0
	if rq.guard != nil {
		c.Viewer = auth.PolicyOf(g.h.Catalog()).ViewerOf(rq.guard.Caller)
	}
	send := func() {
		c.MapVersion = g.h.Catalog().Version()
		askFor(g, rq, coordinator, &c, func(a *call.ConsumerAssignment) {
			if a.Confirm == 0 {
				g.reply(rq, a, nil)
				return
			}
			confirmed := c
			confirmed.Revision = a.Confirm
			g.forward(rq, coordinator, &confirmed)
		})
	}
	if c.Generation == call.JoinEpoch {
		g.withTopics(rq, send) // it may convert the group
	} else {
		send()
	}
}

// groupPrincipal returns the principal that is charged for what a request adds to a consumer group, or "".
func (g *Gateway) groupPrincipal(rq *request) string {
	if rq.guard == nil || compat.Active(g.h.Catalog()) < compat.V4 {
		return ""
	}
	return rq.guard.Caller.Principal
}

// withTopics runs then with a fresh catalog, outside a restore. A stale one would hide a new topic's
// offsets, and the consumer would reset its position.
func (g *Gateway) withTopics(rq *request, then func()) {
	fresh(g, rq, func(c model.Catalog) (struct{}, *model.Error) { return struct{}{}, tier.SettingsOf(c).CheckOpen() },
		func(struct{}) { then() })
}

// kafkaTopic returns the topic of a partition that Kafka clients can see.
func kafkaTopic(c model.Catalog, name string, p model.Partition) (*model.Topic, *model.Error) {
	t, ok := c.Topic(name)
	if !ok || t.Detached || t.IsHidden() {
		return nil, model.Errorf(model.NotFound, "topic %.260q does not exist", name)
	}
	return t, named{"partition", p}.within(t)
}

func (g *Gateway) commitOffsets(rq *request, coordinator model.GroupID, c *call.CommitOffsets) {
	catalog, valid := g.h.Catalog(), *c
	valid.Offsets, valid.MapVersion = nil, catalog.Version()
	valid.Principal = g.groupPrincipal(rq)
	result := &call.OffsetsCommitted{Errs: make([]*model.Error, len(c.Offsets))}
	for i, o := range c.Offsets {
		t, err := kafkaTopic(catalog, o.Topic, o.Partition)
		if t != nil {
			err = cmp.Or(t.CheckID(o.TopicID), err)
		}
		if result.Errs[i] = cmp.Or(err, consumergroup.ValidateOffset(&o)); result.Errs[i] == nil {
			o.TopicID = t.ID
			valid.Offsets = append(valid.Offsets, o)
		}
	}
	askFor(g, rq, coordinator, &valid, func(*call.Done) { g.reply(rq, result, nil) })
}

// describeGroup names the topics of a coordinator's response, which may be nil, and adds the ends of their logs.
func (g *Gateway) describeGroup(rq *request, c *call.GetGroup, d *call.GroupDescription) {
	catalog := g.h.Catalog()
	if catalog == nil || catalog.Version() < g.newest { // the replica is being rebuilt
		g.reply(rq, nil, g.behind())
		return
	}
	d, err := withShareGroup(catalog, c.Group, d)
	if err != nil {
		g.reply(rq, nil, err)
		return
	}
	for i := range d.Offsets {
		if t, ok := catalog.TopicByID(d.Offsets[i].TopicID); ok && !t.Detached {
			d.Offsets[i].Topic = t.Name
		}
	}
	d.Offsets = slices.DeleteFunc(d.Offsets, func(o call.GroupOffset) bool { return o.Topic == "" })
	if c.Members && c.Offsets {
		d.Partitions = groupPartitions(catalog, d)
		d.Progress = nil // it can name topics that the caller may not see
	}
	if !c.Lag {
		g.reply(rq, d, nil)
		return
	}
	pending := len(d.Partitions) + 1
	done := func() {
		if pending--; pending == 0 {
			g.reply(rq, d, nil)
		}
	}
	for i := range d.Partitions {
		p := &d.Partitions[i]
		t, _ := catalog.TopicByID(p.TopicID)
		if group := t.Partitions[p.Partition]; g.mayLead(group) {
			latest := &call.Locate{Where: model.Start{Kind: model.StartLatest}}
			finder := gapFinder{g, rq, group, rq.deadline}
			finder.locateForLag(latest, p.LagStart(), func(l *call.Located, err *model.Error) {
				p.Located = l
				p.Err = err
				done()
			})
		} else {
			p.Err = g.noLeader(group, 0)
			done()
		}
	}
	done()
}

// groupPartitions merges a group's offsets with its assignments.
func groupPartitions(catalog model.Catalog, d *call.GroupDescription) (out []call.GroupPartition) {
	rows := map[model.GroupID]int{}
	row := func(topic string, p model.Partition) *call.GroupPartition {
		t, err := kafkaTopic(catalog, topic, p)
		if err != nil {
			return &call.GroupPartition{}
		}
		if _, ok := rows[t.Partitions[p]]; !ok {
			rows[t.Partitions[p]] = len(out)
			out = append(out, call.GroupPartition{
				GroupOffset: call.GroupOffset{Topic: topic, TopicID: t.ID, Partition: p, Offset: call.NoOffset}})
		}
		return &out[rows[t.Partitions[p]]]
	}
	for _, o := range d.Offsets {
		row(o.Topic, o.Partition).GroupOffset = o
	}
	for _, p := range d.Progress {
		if t, ok := catalog.TopicByID(p.TopicID); ok && !t.Detached {
			row(t.Name, p.Partition).Progress = p.CommitProgress
		}
	}
	consumergroup.EachAssigned(d, func(member, topic string, p model.Partition) { row(topic, p).Member = member })
	slices.SortFunc(out, func(a, b call.GroupPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// listGroups fails unless every coordinator responds, because a partial list would look complete.
func (g *Gateway) listGroups(rq *request, c *call.ListGroups) {
	g.withTopics(rq, func() {
		all, pending := &call.GroupList{}, call.CountCoordinators(g.h.Catalog())
		if compat.Active(g.h.Catalog()) < call.ConsumerGroups().Since {
			g.reply(rq, all, nil)
		}
		for i, n := uint32(0), pending; i < n && !rq.done; i++ {
			askFor(g, rq, model.FirstCoordinatorGroup+model.GroupID(i), c, func(part *call.GroupList) {
				all.Groups = append(all.Groups, part.Groups...)
				if pending--; pending == 0 {
					all.Groups = addShareGroups(g.h.Catalog(), all.Groups)
					slices.SortFunc(all.Groups, func(a, b call.GroupSummary) int { return strings.Compare(a.Name, b.Name) })
					g.reply(rq, all, nil)
				}
			})
		}
	})
}
