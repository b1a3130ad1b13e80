package pubsub

import (
	"context"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (s *server) createSubscription(ctx context.Context, sub *pubsubpb.Subscription) (*pubsubpb.Subscription, error) {
	found, err := s.lookup(ctx, "topic", sub.GetTopic(), topics)
	if err != nil {
		return nil, err
	}
	name, err := parseNewName(sub.GetName(), sub.GetTopic(), subscriptions)
	if err != nil {
		return nil, err
	}
	t := &found.Topic
	c := subscriptionChange{topic: t}
	if err := c.convert(sub, nil); err != nil {
		return nil, err
	}
	if c.settings.Filter, err = translateFilter(sub.GetFilter()); err != nil {
		return nil, err
	}
	c.settings.Mode, c.settings.KeyOrdered = model.ModeShared, sub.GetEnableMessageOrdering()
	c.settings.CircuitBreaker = model.Off // every failure uses an attempt, as in Google's service
	c.Alias, c.Exclusive = name.String(), true
	c.set(topicLabel, sub.GetTopic())
	c.set(filterLabel, sub.GetFilter())
	created, err := submit[*call.CreateSubscriptionCallResult](ctx, s, &call.CreateSubscriptionCall{
		Topic: t.Name, Name: name.native(), Start: model.Start{Kind: model.StartLatest},
		Settings: c.settings, Options: &c.Options,
	})
	if err != nil {
		return nil, err
	}
	t.SubscriptionRetention = max(t.SubscriptionRetention, c.Retention)
	return subscriptionProto(&created.Subscription, t), nil
}

func (s *server) getSubscription(
	ctx context.Context, req *pubsubpb.GetSubscriptionRequest,
) (*pubsubpb.Subscription, error) {
	found, err := s.lookup(ctx, "subscription", req.GetSubscription(), subscriptions)
	if err != nil {
		return nil, err
	}
	s.recordActivity(ctx, &found.Subscription)
	return subscriptionProto(&found.Subscription, &found.Topic), nil
}

// recordActivity postpones a subscription's expiry if the caller is one of its subscribers. The
// coordinator counts a heartbeat as use, although it refuses one without a session.
func (s *server) recordActivity(ctx context.Context, d *model.Subscription) {
	if d.Settings.ExpireWhenUnusedIn == 0 {
		return
	}
	if rules, err := s.backend.Rules(ctx); err == nil && rules.Allow(auth.Consume, d.Ref()) {
		s.cleanUp(ctx, &call.ExtendLease{Subscription: d.Ref(), Member: ackMember})
	}
}

func (s *server) updateSubscription(
	ctx context.Context, req *pubsubpb.UpdateSubscriptionRequest,
) (*pubsubpb.Subscription, error) {
	found, err := s.lookup(ctx, "subscription.name", req.GetSubscription().GetName(), subscriptions)
	if err != nil {
		return nil, err
	}
	d := &found.Subscription
	sub := subscriptionProto(d, &found.Topic)
	fields, err := applyMask(sub, req.GetSubscription(), req.GetUpdateMask(),
		"name", "topic", "filter", "enable_message_ordering")
	if err != nil {
		return nil, err
	}
	c := subscriptionChange{labelPatch: labelPatch{old: d.Labels}, topic: &found.Topic, push: d.Settings.Push,
		wasExactlyOnce: d.Settings.ExactlyOnce == model.On}
	if err := c.convert(sub, fields); err != nil {
		return nil, err
	}
	update := updateOf(found, c.settings)
	if err := s.change(ctx, &call.WithOptions{Request: update, Options: c.Options}); err != nil {
		return nil, err
	}
	return s.getSubscription(ctx, &pubsubpb.GetSubscriptionRequest{Subscription: d.Alias})
}

func (s *server) deleteSubscription(
	ctx context.Context, req *pubsubpb.DeleteSubscriptionRequest,
) (*emptypb.Empty, error) {
	return s.deleteByAlias(ctx, "subscription", req.GetSubscription(), subscriptions)
}
