package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (g *Gateway) lookup(rq *request, c *call.Lookup) {
	look := func(catalog call.Catalog) (*call.LookupResult, *model.Error) {
		if c.Alias == "" {
			t, err := lookTopic(c.Topic, named{})(catalog)
			if err != nil {
				return nil, err
			}
			return &call.LookupResult{Topic: *t}, nil
		}
		s, ok := catalog.SubscriptionByAlias(c.Alias)
		if !ok {
			return nil, model.Errorf(model.NotFound, "%q does not exist", c.Alias)
		}
		// The permission depends on the alias's target, which a refresh can change.
		if rq.guard != nil {
			if err := g.check(rq.guard); err != nil {
				return nil, err
			}
		}
		t, _ := catalog.TopicByID(s.Topic)
		return &call.LookupResult{Topic: *t, Subscription: *s, ClusterVersion: catalog.ClusterVersion()}, nil
	}
	reply := func(r *call.LookupResult) { g.reply(rq, r, nil) }
	if c.Fresh {
		fresh(g, rq, look, reply)
	} else {
		find(g, rq, look, reply)
	}
}

// resolveStart runs then with a new subscription's first offsets, by partition.
func (g *Gateway) resolveStart(rq *request, c *call.CreateSubscriptionCall, t *model.Topic, then func([]model.Offset)) {
	var offsets []model.Offset
	if c.From == "" {
		where := func(model.Partition) call.Request { return &call.Locate{Where: c.Start} }
		g.onEach(rq, t, allPartitions(t), where, func(rs []call.Response) {
			for _, r := range rs {
				offsets = append(offsets, r.(*call.Located).Offset)
			}
			then(offsets)
		})
		return
	}
	source, ok := g.h.Catalog().Subscription(c.From)
	if !ok || source.Topic != t.ID {
		g.reply(rq, nil, model.Errorf(model.NotFound, "topic %q has no subscription %q", t.Name, c.From))
		return
	}
	describe := &call.Describe{Target: g.targetOf(source)}
	askFor(g, rq, source.Coordinator, describe, func(resp *call.Description) {
		for _, p := range resp.Cursors {
			offsets = append(offsets, p.Cursor)
		}
		then(offsets)
	})
}
