package gateway

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// This file lists topics and subscriptions. Every reply is filtered by the caller's permissions. A page needs them
// earlier too, or hidden items would use it up.

// visibleTopics returns a function that reports whether a list has a topic.
func visibleTopics(h requestHost) func(*model.Topic) bool {
	caller, isAuthenticated := h.Caller()
	if !isAuthenticated {
		return func(t *model.Topic) bool { return !t.IsHidden() }
	}
	rules := call.PolicyOf(h.Catalog()).RulesOf(caller)
	return func(t *model.Topic) bool { return !t.IsHidden() && rules.ShowTopic(t.Name) }
}

func visibleSubscriptions(h requestHost) func(*model.Subscription) bool {
	caller, isAuthenticated := h.Caller()
	if !isAuthenticated {
		return func(*model.Subscription) bool { return true }
	}
	rules := call.PolicyOf(h.Catalog()).RulesOf(caller)
	return func(s *model.Subscription) bool { return rules.ShowSubscription(s.Ref()) }
}

func (g *Gateway) listTopics(rq *request, c *call.ListTopics) {
	g.refresh(rq, func(err *model.Error) {
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		catalog, out := g.h.Catalog(), &call.ListTopicsResult{}
		isVisible := visibleTopics(requestHost{g, rq})
		var listed []*model.Topic
		switch {
		case c.Page.Order != nil:
			query := pageQuery[model.Topic]{CatalogPage: c.Page, IsVisible: isVisible}
			out.Topics = g.topicPager.Page(catalog.Topics(), query)
		case c.IDs != nil:
			for _, id := range *c.IDs {
				if t, exists := catalog.TopicByID(id); exists {
					listed = append(listed, t)
				}
			}
		default:
			listed = catalog.Topics()
		}
		for _, t := range listed {
			if isVisible(t) {
				out.Topics = append(out.Topics, *t)
			}
		}
		g.reply(rq, out, nil)
	})
}

func (g *Gateway) listSubscriptions(rq *request, c *call.ListSubscriptions) {
	g.refresh(rq, func(err *model.Error) {
		if err != nil {
			g.reply(rq, nil, err)
			return
		}
		catalog, out := g.h.Catalog(), &call.ListSubscriptionsResult{}
		t, exists := catalog.Topic(c.Topic)
		if c.Topic != "" && (!exists || t.IsHidden()) {
			g.reply(rq, nil, model.TopicNotFound(catalog, c.Topic))
			return
		}
		var listed []*model.Subscription
		switch {
		case c.Page.Order != nil:
			query := pageQuery[model.Subscription]{CatalogPage: c.Page, IsVisible: visibleSubscriptions(requestHost{g, rq})}
			if c.Topic != "" {
				query.Topic = t.ID
				query.TopicOf = func(s *model.Subscription) model.TopicID { return s.Topic }
			}
			out.Subscriptions = g.subscriptionPager.Page(catalog.Subscriptions(), query)
		case c.Topic != "":
			listed = catalog.SubscriptionsOf(t)
		default:
			listed = catalog.Subscriptions()
		}
		for _, s := range listed {
			out.Subscriptions = append(out.Subscriptions, *s)
		}
		g.reply(rq, out, nil)
	})
}
