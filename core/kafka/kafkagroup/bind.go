package kafkagroup

import (
	"cmp"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// Bind replies with the subscription through which a share group reads a topic, and creates it on request.
// It needs neither the metadata leader nor a coordinator once the group uses its subscription.
func Bind(h Host, c *call.BindShareGroup) {
	if err := model.ValidateGroupName("group", c.Group); err != nil {
		h.Reply(nil, err)
		return
	}
	// The local catalog can be behind, so only a fresh one may refuse the request.
	if bound, _ := lookBinding(h.Catalog(), c); bound != nil {
		h.Reply(bound, nil)
		return
	}
	if !c.Create {
		h.WithFreshCatalog(func(catalog call.Catalog) { replyWithExisting(h, catalog, c) })
		return
	}
	// A fetch needs no membership, so nothing else has checked the group's type.
	unlessConsumerGroup(h, c.Group, func() {
		h.WithFreshCatalog(func(catalog call.Catalog) { createBinding(h, catalog, c) })
	})
}

// CheckDeclaration runs then, unless a metadata command declares a subscription as that of a consumer group. The
// group's members could no longer join.
func CheckDeclaration(h Host, req call.Request, then func()) {
	group := call.SettingsOf(req).DeclaredGroup
	if model.ValidateGroupName("", group) != nil { // there is none, or the metadata group refuses it
		then()
		return
	}
	unlessConsumerGroup(h, group, then)
}

func unlessConsumerGroup(h Host, group string, then func()) {
	askForGroup(h, &call.GetGroup{GroupRef: call.GroupRef{Group: group}}, func(d *call.GroupDescription) {
		if d != nil && d.Type != call.GroupShare {
			h.Reply(nil, model.Reasoned(model.FailedPrecondition, call.ReasonInconsistentProtocol, 0,
				"group %q is a consumer group, not a share group", group))
			return
		}
		then()
	})
}

// lookBinding returns neither a binding nor an error if the group can use a subscription, but does not yet.
func lookBinding(catalog call.Catalog, c *call.BindShareGroup) (*call.ShareBinding, *model.Error) {
	t, err := model.ResolveTopic(catalog, c.Topic, c.TopicID)
	if err != nil {
		return nil, err
	}
	s, exists := catalog.Subscription(model.ShareSubscriptionRef(catalog, c.Group, c.Topic))
	switch {
	case t.Detached:
		return nil, model.TopicNotFound(catalog, c.Topic)
	case !exists:
		return nil, checkDeadLetterTopic(catalog, c.Group)
	case s.Topic != t.ID:
		return nil, model.Errorf(model.FailedPrecondition, "subscription %s belongs to a deleted topic; delete it first",
			s.Ref())
	case s.Settings.Mode != model.ModeShared:
		return nil, model.Errorf(model.FailedPrecondition, "subscription %s is ordered, and share consumers cannot keep "+
			"the order of a partition; use another group ID, or create a subscription with --mode shared --share-group",
			s.Ref())
	case s.Settings.DeclaredGroup != "" && s.Settings.DeclaredGroup != c.Group:
		return nil, model.Errorf(model.FailedPrecondition, "subscription %s is declared as another share group's; "+
			"use another group ID, or declare a subscription as this group's", s.Ref())
	case s.Settings.ShareGroup != c.Group:
		return nil, nil
	}
	return &call.ShareBinding{Subscription: *s, Partitions: uint32(len(t.Partitions)),
		Config: catalog.GroupConfig(c.Group)}, nil
}

func checkDeadLetterTopic(catalog call.Catalog, group string) *model.Error {
	name := catalog.GroupConfig(group).Share.DeadLetterTopic
	if t, exists := catalog.Topic(name); name == "" || (exists && !t.Detached) {
		return nil
	}
	return model.Errorf(model.FailedPrecondition, "the dead-letter topic %q of group %q does not exist; "+
		"create it, or change errors.deadletterqueue.topic.name", name, group)
}

func replyWithExisting(h Host, fresh call.Catalog, c *call.BindShareGroup) {
	bound, err := lookBinding(fresh, c)
	switch {
	case err != nil:
		h.Reply(nil, err)
	case bound == nil:
		h.Reply(nil, model.Reasoned(model.NotFound, call.ReasonUnbound, 0, "share group %q does not use topic %q yet",
			c.Group, c.Topic))
	default:
		h.Reply(bound, nil)
	}
}

// createBinding creates the group's subscription, or records that the group uses an existing one.
func createBinding(h Host, fresh call.Catalog, c *call.BindShareGroup) {
	t, err := model.ResolveTopic(fresh, c.Topic, c.TopicID)
	if err != nil {
		h.Reply(nil, err)
		return
	}
	// The permission depends on the subscription and the configuration, which the refresh can have changed.
	if err := h.CheckPermission(); err != nil {
		h.Reply(nil, err)
		return
	}
	if bound, err := lookBinding(fresh, c); bound != nil || err != nil {
		h.Reply(bound, err)
		return
	}
	if s, exists := fresh.Subscription(c.Subscription()); exists {
		settings := model.SubscriptionSettings{ShareGroup: c.Group}
		sendBinding(h, c, &call.UpdateSubscription{Subscription: s.Ref(), Settings: settings})
		return
	}
	// A fetch waits for all its bindings, so waiting for a leader would hold up the member's other topics.
	for _, partition := range t.Partitions {
		if err := h.CheckReachable(partition); err != nil {
			h.Reply(nil, err)
			return
		}
	}
	share := fresh.GroupConfig(c.Group).Share
	start := share.Start(cmp.Or(c.WaitsSince, c.Now))
	if start.Kind == model.StartLatest && c.WaitsSince != 0 {
		start = model.Start{Kind: model.StartTime, Time: c.WaitsSince}
	}
	h.ResolveStart(t, start, func(offsets []model.Offset) {
		sendBinding(h, c, &call.CreateSubscription{Topic: t.Name, TopicID: t.ID,
			Name: model.ShareSubscriptionName(c.Group), Start: start, StartsAt: offsets, Settings: share.Settings(c.Group)})
	})
}

// sendBinding accepts the subscription of a member that was faster.
func sendBinding(h Host, c *call.BindShareGroup, req call.Request) {
	if creation, ok := req.(call.Creation); ok {
		req = creation.KnownSince(h.Catalog().Version())
	}
	h.Send(model.MetaGroup, req, 0, func(_ call.Response, err *model.Error) {
		if err != nil && err.Code != model.AlreadyExists {
			h.Reply(nil, err)
			return
		}
		h.Refresh(func(err *model.Error) {
			if err != nil { // the change is made, which the error would deny
				h.Reply(nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryAfter, "%s", err.Message))
				return
			}
			bound, err := lookBinding(h.Catalog(), c)
			if bound == nil && err == nil {
				err = model.Reasoned(model.Unavailable, call.ReasonGroupChanged, retryAfter,
					"subscription %s has changed during the request; try again", c.Subscription())
			}
			h.Reply(bound, err)
		})
	})
}

// unbind removes a share group from the catalog.
func unbind(h Host, name string) {
	h.Send(model.MetaGroup, &call.UnbindShareGroup{Group: name}, 0, func(resp call.Response, err *model.Error) {
		if err != nil {
			h.Reply(nil, model.Reasoned(model.Unavailable, model.ReasonUnknownOutcome, retryAfter,
				"the subscriptions of share group %q may remain: %s", name, err.Message))
			return
		}
		done := resp.(*call.Done)
		// The group is deleted even if this node does not catch up in time.
		h.WaitCatalog(done.MapVersion, func(*model.Error) { h.Reply(done, nil) })
	})
}
