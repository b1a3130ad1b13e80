package gateway

import (
	"slices"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/consumergroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// A share group exists while its coordinator has it, or while it has a subscription. The coordinator forgets a group
// that has long been empty, and backups have only the subscriptions.

// bindShareGroup needs neither the metadata leader nor a coordinator once the group uses its subscription.
func bindShareGroup(g *Gateway, rq *request, c *call.BindShareGroup) {
	if err := model.ValidateGroupName("group", c.Group); err != nil {
		g.reply(rq, nil, err)
		return
	}
	if bound, _ := lookBinding(g.h.Catalog(), c); bound != nil {
		g.reply(rq, bound, nil)
		return
	}
	if !c.Create {
		look := func(catalog model.Catalog) (*call.ShareBinding, *model.Error) {
			bound, err := lookBinding(catalog, c)
			if bound == nil && err == nil {
				err = model.Reasoned(model.NotFound, call.ReasonUnbound, 0, "share group %q does not use topic %q yet",
					c.Group, c.Topic)
			}
			return bound, err
		}
		fresh(g, rq, look, func(bound *call.ShareBinding) { g.reply(rq, bound, nil) })
		return
	}
	// A fetch needs no membership, so nothing else has checked the group's type.
	askForGroup(g, rq, &call.GetGroup{GroupRef: c.GroupRef}, func(d *call.GroupDescription) {
		if d != nil && d.Type != call.GroupShare {
			g.reply(rq, nil, model.Reasoned(model.FailedPrecondition, call.ReasonInconsistentProtocol, 0,
				"group %q is a consumer group, not a share group", c.Group))
			return
		}
		fresh(g, rq, lookTopicWithID(c.Topic, c.TopicID, named{}), func(t *model.Topic) { bindFreshly(g, rq, c, t) })
	})
}

// askForGroup runs then with the coordinator's description of a group, or with nil if that has none.
func askForGroup(g *Gateway, rq *request, c *call.GetGroup, then func(*call.GroupDescription)) {
	coordinator := call.GroupCoordinator(c.Group, call.CountCoordinators(g.h.Catalog()))
	g.ask(rq, coordinator, c, 0, func(resp call.Response, err *model.Error) {
		switch {
		case err == nil:
			then(resp.(*call.GroupDescription))
		case err.Code == model.NotFound:
			then(nil)
		default:
			g.reply(rq, nil, err)
		}
	})
}

// lookBinding returns neither a binding nor an error if the group can use a subscription, but does not yet.
func lookBinding(catalog model.Catalog, c *call.BindShareGroup) (*call.ShareBinding, *model.Error) {
	t, err := lookTopicWithID(c.Topic, c.TopicID, named{})(catalog)
	if err != nil {
		return nil, err
	}
	s, exists := catalog.Subscription(c.Subscription())
	switch {
	case t.Detached:
		return nil, model.TopicNotFound(catalog, c.Topic)
	case !exists:
		return nil, nil
	case s.Topic != t.ID:
		return nil, model.Errorf(model.FailedPrecondition, "subscription %s belongs to a deleted topic; delete it first",
			s.Ref())
	case s.Settings.Mode != model.ModeShared:
		return nil, model.Errorf(model.FailedPrecondition, "subscription %s is ordered, and share consumers cannot keep "+
			"the order of a partition; use another group ID, or a shared subscription with key order", s.Ref())
	case s.Settings.ShareGroup != c.Group:
		return nil, nil
	}
	return &call.ShareBinding{Subscription: *s, Partitions: uint32(len(t.Partitions)),
		Config: model.ShareCatalogOf(catalog).GroupConfig(c.Group)}, nil
}

func bindFreshly(g *Gateway, rq *request, c *call.BindShareGroup, t *model.Topic) {
	catalog := g.h.Catalog()
	// The permission depends on the subscription and the configuration, which the refresh can have changed.
	if rq.guard != nil {
		if err := g.check(rq.guard); err != nil {
			g.reply(rq, nil, err)
			return
		}
	}
	if bound, err := lookBinding(catalog, c); bound != nil || err != nil {
		g.reply(rq, bound, err)
		return
	}
	if s, exists := catalog.Subscription(c.Subscription()); exists {
		named := model.SubscriptionSettings{ShareGroup: c.Group}
		sendBinding(g, rq, c, &call.UpdateSubscription{Subscription: s.Ref(), Settings: named})
		return
	}
	share := model.ShareCatalogOf(catalog).GroupConfig(c.Group).Share
	target, exists := catalog.Topic(share.DeadLetterTopic)
	if share.DeadLetterTopic != "" && (!exists || target.Detached) {
		g.reply(rq, nil, model.Errorf(model.FailedPrecondition, "the dead-letter topic of group %q does not exist; "+
			"create it, or change errors.deadletterqueue.topic.name", c.Group))
		return
	}
	start := share.Start(c.Now)
	g.resolveStart(rq, &call.CreateSubscriptionCall{Start: start}, t, func(offsets []model.Offset) {
		sendBinding(g, rq, c, &call.CreateSubscription{Topic: t.Name, TopicID: t.ID,
			Name: model.ShareSubscriptionName(c.Group), Start: start, StartsAt: offsets, Settings: share.Settings(c.Group)})
	})
}

// sendBinding accepts the subscription of a member that was faster.
func sendBinding(g *Gateway, rq *request, c *call.BindShareGroup, req call.Request) {
	if creation, ok := req.(call.Creation); ok {
		req = creation.KnownSince(g.h.Catalog().Version())
	}
	look := func(catalog model.Catalog) (*call.ShareBinding, *model.Error) {
		bound, err := lookBinding(catalog, c)
		if bound == nil && err == nil {
			err = model.Reasoned(model.Unavailable, call.ReasonGroupChanged, retryPause,
				"subscription %s has changed during the request; try again", c.Subscription())
		}
		return bound, err
	}
	g.ask(rq, model.MetaGroup, req, 0, func(_ call.Response, err *model.Error) {
		if err != nil && err.Code != model.AlreadyExists {
			g.reply(rq, nil, err)
			return
		}
		g.refresh(rq, func(err *model.Error) {
			if err != nil { // the change is made, which the error would deny
				g.reply(rq, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryPause, "%s", err.Message))
				return
			}
			bound, err := look(g.h.Catalog())
			g.reply(rq, bound, err)
		})
	})
}

// checkShareConsumer refuses Pull.Scope, Ack.WhileLeased and Nack.MemberLost where they cannot work.
func checkShareConsumer(catalog model.Catalog, s *model.Subscription) *model.Error {
	if s.Settings.Mode != model.ModeShared {
		return model.Errorf(model.FailedPrecondition, "subscription %s is not in shared mode", s.Ref())
	}
	return call.PropertiesOf(&call.BindShareGroup{}).Feature().Check(catalog)
}

func getGroupConfig(g *Gateway, rq *request, c *call.GetGroupConfig) {
	look := func(catalog model.Catalog) (*call.GroupConfigResult, *model.Error) {
		shares := model.ShareCatalogOf(catalog)
		result := &call.GroupConfigResult{Config: shares.GroupConfig(c.Group), MapVersion: catalog.Version()}
		if c.Group == "" {
			result.Names = shares.ConfiguredGroups()
		}
		return result, nil
	}
	reply := func(result *call.GroupConfigResult) { g.reply(rq, result, nil) }
	if c.Fresh {
		fresh(g, rq, look, reply)
	} else {
		find(g, rq, look, reply)
	}
}

// withShareGroup returns a coordinator's description, which may be nil, with what the catalog knows of a share group.
func withShareGroup(catalog model.Catalog, name string, d *call.GroupDescription,
) (*call.GroupDescription, *model.Error) {
	subscriptions := model.ShareCatalogOf(catalog).ShareSubscriptions(name)
	switch {
	case d == nil && len(subscriptions) == 0:
		return nil, consumergroup.NotFound(name)
	case d == nil:
		d = &call.GroupDescription{GroupSummary: consumergroup.EmptyShareGroup(name)}
	case d.Type != call.GroupShare:
		return d, nil
	}
	for _, s := range subscriptions {
		if s.DetachedTopic == "" {
			d.Subscriptions = append(d.Subscriptions,
				call.ShareSubscription{Topic: s.TopicName, Ref: s.Ref(), Automatic: s.Settings.Automatic == model.On})
		}
	}
	assignments := map[string][]call.TopicPartitions{} // members mostly have the same topics
	for i := range d.Consumers {
		c := &d.Consumers[i]
		key := strings.Join(c.Topics, " ")
		if _, known := assignments[key]; !known {
			assignments[key] = consumergroup.ShareAssignment(catalog, c.Topics)
		}
		c.Assigned = slices.Clone(assignments[key]) // the permission check removes topics in place
	}
	return d, nil
}

// addShareGroups adds the share groups that only the catalog knows.
func addShareGroups(catalog model.Catalog, groups []call.GroupSummary) []call.GroupSummary {
	isListed := map[string]bool{}
	for _, summary := range groups {
		isListed[summary.Name] = true
	}
	for _, name := range model.ShareCatalogOf(catalog).ShareGroups() {
		if !isListed[name] {
			groups = append(groups, consumergroup.EmptyShareGroup(name))
		}
	}
	return groups
}

// deleteGroup lets the coordinator go first, because only that knows whether the group has members. If the rest then
// fails, a share group still exists, and the request can be repeated.
func deleteGroup(g *Gateway, rq *request, coordinator model.GroupID, c *call.DeleteGroup) {
	unbind := func() {
		g.ask(rq, model.MetaGroup, &call.UnbindShareGroup{Group: c.Group}, 0, func(resp call.Response, err *model.Error) {
			if err != nil {
				g.reply(rq, nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryPause,
					"the subscriptions of share group %q may remain: %s", c.Group, err.Message))
				return
			}
			done := resp.(*call.Done)
			g.waitCatalog(rq, done.MapVersion, func(*model.Error) { g.reply(rq, done, nil) })
		})
	}
	askForGroup(g, rq, &call.GetGroup{GroupRef: c.GroupRef}, func(d *call.GroupDescription) {
		switch {
		case d == nil:
			look := func(catalog model.Catalog) (*call.GroupDescription, *model.Error) {
				return withShareGroup(catalog, c.Group, nil)
			}
			fresh(g, rq, look, func(*call.GroupDescription) { unbind() })
		case d.Type == call.GroupShare:
			askFor(g, rq, coordinator, c, func(*call.Done) { unbind() })
		default:
			g.forward(rq, coordinator, c)
		}
	})
}
