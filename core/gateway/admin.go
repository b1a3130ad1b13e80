package gateway

import (
	"cmp"
	"slices"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/dlq"
	"github.com/tapedeck/tapedeck/core/internal/reconcile"
	"github.com/tapedeck/tapedeck/core/kafka/kafkagroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// change asks meta for a change and waits until this node has applied it, so
// that a client's next call here knows it.
func (g *Gateway) change(rq *request, req call.Request, then func()) {
	g.requireFeature(rq, call.PropertiesOf(req).Feature(), func() {
		kafkagroup.CheckDeclaration(requestHost{g, rq}, req, func() {
			g.enableTiering(rq, req, func() { g.sendChange(rq, req, then) })
		})
	})
}

func (g *Gateway) sendChange(rq *request, req call.Request, then func()) {
	if c, ok := req.(call.Creation); ok {
		req = c.KnownSince(g.h.Catalog().Version())
	}
	if w, ok := req.(*call.WithOptions); ok && w.Exclusive {
		w.Token = g.h.Rand() | 1 // w is the copy that KnownSince made
	}
	askFor(g, rq, model.MetaGroup, req, func(resp *call.Done) {
		version := resp.MapVersion
		g.waitCatalog(rq, version, func(err *model.Error) {
			if _, known := call.Unwrap(req).(*call.CreateSubscription); err != nil && known {
				g.reply(rq, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryPause,
					"the subscription was created, but this node has not caught up with it; retry the request"))
				return
			} else if err != nil {
				g.reply(rq, &call.Done{MapVersion: version}, nil) // made it is, whatever this node knows
				return
			}
			then()
		})
	})
}

func (g *Gateway) admin(rq *request, c *call.Admin) {
	if err := cmp.Or(g.spared(c.Request), refuseWildcard(c.Request)); err != nil {
		g.reply(rq, nil, err)
		return
	}
	unwrapped := &call.Admin{Request: call.Unwrap(c.Request)}
	if call.PropertiesOf(unwrapped).Access().Rule == call.NodesOnly {
		g.reply(rq, nil, model.Errorf(model.Unimplemented, "%T is not an administrative change", c.Request))
		return
	}
	done := func() { g.reply(rq, &call.Done{MapVersion: g.h.Catalog().Version()}, nil) }
	update := &topicUpdate{g: g, rq: rq}
	update.check(c, func() {
		if c.CheckOnly {
			done()
			return
		}
		h := requestHost{g, rq}
		dlq.GuardDeletion(h, c.Request, func() {
			dlq.GuardDetachment(h, c, func() {
				dlq.GuardTarget(h, c.Request, func() { g.change(rq, c.Request, done) })
			})
		})
	})
}

// refuseWildcard still lets an admin remove what an earlier release has accepted.
func refuseWildcard(req call.Request) *model.Error {
	c, changesPolicy := req.(*call.ChangePolicy)
	switch {
	case changesPolicy && c.Op == auth.GrantPermission:
		return auth.RefuseWildcard(c.Rule.Principal)
	case changesPolicy && c.Op == auth.SetQuota:
		return auth.RefuseWildcard(c.Quota.Principal)
	}
	return nil
}

// spared refuses to have a node's replicas made anew, or a node removed, while groups
// need them: without, they would have no majority. A node that is away itself is none.
func (g *Gateway) spared(req call.Request) *model.Error {
	var n model.NodeID
	what := "rebuilt"
	switch r := req.(type) {
	case *call.RebuildNode:
		n = r.Node
	case *call.RemoveNode:
		n, what = r.Node, "removed"
	default:
		return nil
	}
	for _, gr := range g.h.Catalog().Groups() {
		i := slices.IndexFunc(gr.Replicas, func(r model.Replica) bool { return r.Node == n })
		if i < 0 || len(gr.Replicas) == 1 || gr.GoesOnWithout(gr.Replicas[i].ID, g.there) {
			continue
		}
		return model.Errorf(model.FailedPrecondition, "node %q cannot be %s now: without it %s would have no "+
			"majority%s; start the others first, or remove them", n, what, model.GroupText(g.h.Catalog(), gr), g.silent(gr))
	}
	return nil
}

func (g *Gateway) transfer(rq *request, c *call.TransferPartition) {
	g.topic(rq, c.Topic, named{"partition", c.Partition}, func(t *model.Topic) {
		g.pass(rq, t.Partitions[c.Partition], &call.TransferLeader{To: c.To})
	})
}

// getTopic joins a topic's definition with what its partitions' leaders say.
func (g *Gateway) getTopic(rq *request, c *call.GetTopic) {
	if err := model.ValidateTopicName("topic", c.Name); err != nil {
		g.reply(rq, nil, err)
		return
	}
	fresh(g, rq, lookTopic(c.Name, named{}), func(t *model.Topic) {
		out := &call.GetTopicResult{Topic: *t, Partitions: make([]call.PartitionStatus, len(t.Partitions)),
			AcceptsIDs: g.h.Catalog().ClusterVersion() >= call.MessageIDs.Since}
		out.Tiering = g.topicTiering(t)
		out.SurvivesRackLoss, out.RackRisk = reconcile.RackRisk(g.h.Catalog(), t)
		out.DeadLetterSources = deadLetterSources(g.h.Catalog(), t.Name)
		g.describeParts(rq, t, c.Locate, out, func() { g.reply(rq, out, nil) })
	})
}

func (g *Gateway) describePartition(st *call.PartitionStatus, p model.Partition, id model.GroupID) {
	st.Partition = p
	gr, ok := g.h.Catalog().Group(id)
	if !ok {
		return
	}
	cat := g.h.Catalog()
	st.AtRisk = gr.Change.Remove != 0
	if t, ok := cat.TopicByID(gr.Topic); ok && reconcile.SettingsOf(cat).Active() {
		// Only a rebuild removes a replica before its replacement has caught up.
		old, _ := gr.Member(gr.Change.Remove)
		st.AtRisk = st.AtRisk && old.Node == gr.Change.Add.Node || len(gr.Replicas) < int(t.Settings.Replicas)
	}
	st.AtRisk = st.AtRisk || gr.Lost(cat.Nodes())
	st.LacksSpace = lacksSpace(g.h, gr)
	for _, r := range gr.Replicas {
		st.Replicas = append(st.Replicas, r.Node)
		st.AtRisk = st.AtRisk || !g.serves(r.Node) || g.h.DiskLow(r.Node)
	}
}

// getSubscription joins definition, the coordinator's state, and each
// partition's bounds. The cursors are read first: the bounds read after them
// are never behind, so lag is never negative.
func (g *Gateway) getSubscription(rq *request, c *call.GetSubscription) {
	if _, _, err := model.SplitRef("subscription", c.Subscription); err != nil {
		g.reply(rq, nil, err)
		return
	}
	fresh(g, rq, lookSubscription(c.Subscription, named{}), func(f subscribed) {
		s := f.s
		describe := &call.Describe{Target: g.targetOf(s)}
		describe.GivenUp = c.GivenUp && g.h.Catalog().ClusterVersion() >= compat.V8
		askFor(g, rq, s.Coordinator, describe, func(resp *call.Description) {
			g.joinSubscription(rq, f, resp)
		})
	})
}

// joinSubscription knows the topic from before the coordinator was asked: the catalog
// may have begun anew since, on a node that is rebuilt. If it is newer it may know of
// partitions that were added.
func (g *Gateway) joinSubscription(rq *request, f subscribed, d *call.Description) {
	out := &call.GetSubscriptionResult{Subscription: *f.s, Description: *d,
		Partitions: make([]call.SubscriptionPartition, len(d.Cursors))}
	if len(d.Cursors) == 0 {
		g.reply(rq, out, nil)
		return
	}
	t := f.t
	if now, ok := g.h.Catalog().TopicByID(f.s.Topic); ok {
		t = now
	}
	out.IsRedriveRecord = isRedriveRecord(g.h.Catalog(), t, f.s)
	left := len(d.Cursors)
	finish := func() {
		if left--; left == 0 {
			hasLag := slices.ContainsFunc(out.Partitions, func(p call.SubscriptionPartition) bool { return p.Lag > 0 })
			out.MayOvercount = hasLag && g.overcounts.Includes(g.h.Catalog(), f.s)
			g.reply(rq, out, nil)
		}
	}
	for i, cur := range d.Cursors {
		p := &out.Partitions[i]
		p.CursorState = cur
		// The partition is complete once its publish rate is known.
		finish := func() { g.measureBacklog(rq, t, p, &d.Health, finish) }
		done := func(l *call.Located, err *model.Error) {
			if p.Err = err; err == nil {
				p.HighWatermark, p.LogStart, p.Bytes = l.HighWatermark, l.LogStart, l.Bytes
				if len(l.Gaps) > 0 {
					p.Gaps = new(l.Gaps)
				}
				p.Lag = l.Gaps.Count(max(cur.Cursor, l.LogStart), l.HighWatermark)
				if p.Lag > 0 {
					p.OldestTime = l.OldestTime
				}
				// Pulls pass a gap at the end of the log, but clients subtract the cursor from the high watermark.
				if cur.Cursor <= l.LastPosition() {
					p.Cursor = min(cur.Cursor, l.HighWatermark)
				}
			}
			if p.Lag > 0 && p.Leased == 0 && p.Waits == "" {
				g.describeStoreProblem(rq, t.Partitions[cur.Partition], p, len(d.Members) > 0, finish)
				return
			}
			finish()
		}
		if int(cur.Partition) >= len(t.Partitions) {
			done(nil, model.Reasoned(model.Unavailable, model.ReasonStaleMap, retryPause,
				"this node does not know partition %d yet", cur.Partition))
			continue
		}
		group := t.Partitions[cur.Partition]
		if !g.mayLead(group) {
			done(nil, g.noLeader(group, 0))
			continue
		}
		gapFinder{g, rq, group, rq.deadline}.locateCursor(cur.Cursor, done)
	}
}

// measureBacklog finds the age of a partition's first untried message, and then counts its publishes.
func (g *Gateway) measureBacklog(rq *request, t *model.Topic, p *call.SubscriptionPartition, health *call.Health,
	done func(),
) {
	if p.Lag == 0 {
		done()
		return
	}
	finder := gapFinder{g, rq, t.Partitions[p.Partition], rq.deadline}
	hasUntried := p.Ready.Untried < p.HighWatermark && !p.Ready.IsUnmatched
	if hasUntried {
		p.UntriedTime = p.OldestTime // it stays if the lookup fails
	}
	if !hasUntried || p.Ready.Untried <= max(p.Cursor, p.LogStart) {
		finder.countPublished(p, health, done)
		return
	}
	finder.locateCursor(p.Ready.Untried, func(l *call.Located, err *model.Error) {
		if err == nil {
			p.UntriedTime = l.OldestTime
		}
		finder.countPublished(p, health, done)
	})
}

// countPublished counts the publishes of a partition that is behind. They stay unknown if a lookup fails.
func (f gapFinder) countPublished(p *call.SubscriptionPartition, health *call.Health, done func()) {
	waited := p.Waited(health.Now)
	if health.Window == 0 || waited < health.Window {
		done()
		return
	}
	count := func(window time.Duration, to *call.Advance, next func()) {
		req := &call.Locate{Where: model.Start{Kind: model.StartTime, Time: health.Now - model.Wall(window)}}
		f.g.askUntil(f.rq, f.group, req, f.deadline, func(resp call.Response, err *model.Error) {
			if err == nil {
				first := min(resp.(*call.Located).Offset, p.HighWatermark)
				*to = call.Advance{Window: window, Count: p.KnownGaps().Count(first, p.HighWatermark)}
			}
			next()
		})
	}
	count(call.PublishWindow(health.Window, waited), &p.RecentPublishes, func() {
		count(p.Progress.Trend.Window, &p.TrendPublishes, done)
	})
}

// getCluster says what this node knows by itself; it needs nobody's answer. Before
// there is a cluster, that is who of the configured nodes can be reached.
func (g *Gateway) getCluster(rq *request, c *call.GetCluster) {
	out := &call.GetClusterResult{Self: g.h.Self(), DiskHangs: g.h.DiskHangs()}
	cat := g.h.Catalog()
	if cat == nil {
		for _, n := range g.h.Peers() {
			out.Nodes = append(out.Nodes, call.NodeStatus{Node: n, Reachable: g.serves(n.ID)})
		}
		g.reply(rq, out, nil)
		return
	}
	out.MapVersion, out.ClusterVersion = cat.Version(), cat.ClusterVersion()
	out.CutLinks = g.h.CutLinks()
	for _, n := range cat.Nodes() {
		supported, prepared := g.h.Versions(n)
		contact := g.h.Contact(n.ID)
		out.Nodes = append(out.Nodes, call.NodeStatus{Node: *n, Reachable: g.serves(n.ID),
			DiskLow: g.h.DiskLow(n.ID), SupportedVersion: supported, PreparedVersion: prepared,
			SignOfLife: contact.Sign, OtherDirectory: contact.Disk != 0 && contact.Disk != n.Disk})
	}
	local := map[model.GroupID]call.GroupStatus{}
	var groups []*model.Group
	if c.Group == 0 {
		groups = cat.Groups()
		for _, st := range g.h.Status() {
			local[st.ID] = st
		}
	} else if gr, ok := cat.Group(c.Group); ok {
		groups = []*model.Group{gr}
		// A local replica that knows no leader overrides the cached one, which may be long gone.
		if leader, isKnown := g.h.Leader(gr.ID); isKnown || g.h.HasReplica(gr.ID) {
			local[gr.ID] = call.GroupStatus{Leader: leader}
		}
	}
	for _, gr := range groups {
		st := call.GroupStatus{Group: *gr, Leader: g.leaders[gr.ID], LacksSpace: lacksSpace(g.h, gr)}
		if l, ok := local[gr.ID]; ok {
			st.Leader, st.Term, st.Complete = l.Leader, l.Term, l.Complete
		}
		if st.Leader != g.h.Self() {
			st.Leader = g.plausibleLeader(gr.ID, st.Leader)
		}
		out.Groups = append(out.Groups, st)
	}
	g.reply(rq, out, nil)
}
