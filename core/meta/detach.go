package meta

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// detachTopic frees a topic's name by renaming the topic. Its subscriptions keep their references,
// so their consumers and permissions are not affected.
func (s *state) detachTopic(r *call.DetachTopic) *model.Error {
	old, ok := s.Topic(r.Name)
	if !ok {
		return model.TopicNotFound(s, r.Name)
	}
	if err := old.CheckAttached(); err != nil {
		return err
	}
	s.dropStaging(old)
	t := *old
	t.Name, t.Detached = s.detachedName(old), true
	s.deleted = s.version
	s.freeTopicName(old)
	s.putTopic(&t)
	s.renameChunks(old.Name, t.Name)
	for _, attached := range s.subscriptionsOf(old) {
		d := *attached
		d.DetachedTopic = t.Name
		s.putSubscription(&d)
	}
	s.followSubscriptions(t.ID)
	return nil
}

// detachedName returns an unused name. It adds a prefix, because a suffix could match a
// permission such as "orders.*" that did not cover the topic before.
func (s *state) detachedName(t *model.Topic) string {
	for n := t.ID; ; n++ {
		name := fmt.Sprintf("_deleted.%d.%s", n, t.Name)
		name = name[:min(len(name), model.MaxNameBytes)]
		if _, taken := s.Topic(name); !taken {
			return name
		}
	}
}

// followSubscriptions updates the retention that a topic's subscriptions require, and drops a
// detached topic that has none left.
func (s *state) followSubscriptions(id model.TopicID) {
	old := s.index.topicByID[id]
	t, subscriptions := *old, s.subscriptionsOf(old)
	t.SubscriptionRetention = 0
	for _, d := range subscriptions {
		t.SubscriptionRetention = max(t.SubscriptionRetention, d.Retention)
	}
	if t.Detached && len(subscriptions) == 0 {
		s.dropTopic(old)
	} else if t.SubscriptionRetention != old.SubscriptionRetention {
		s.putTopic(&t)
	}
}
