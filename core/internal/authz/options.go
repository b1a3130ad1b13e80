package authz

import (
	"cmp"
	"time"

	"github.com/tapedeck/tapedeck/core/auth"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

func (k checker) createSubscription(c *call.CreateSubscriptionCall) *model.Error {
	ref := c.Topic + "/" + c.Name
	err := cmp.Or(k.need(auth.Manage, ref), k.deadLetter(ref, c.Settings.DeadLetterTopic),
		k.push(ref, model.SubscriptionSettings{Push: c.Settings.Push}), k.declareGroup(c.Settings),
		k.describe(c.From == "" || k.rules.ShowSubscription(c.From), c.From))
	if err != nil || c.Options == nil {
		return err
	}
	var t *model.Topic
	if k.catalog != nil {
		t, _ = k.catalog.Topic(c.Topic)
	}
	return k.retain(t, c.Topic, c.Options.Retention)
}

func (k checker) withOptions(r *call.WithOptions) *model.Error {
	update, ok := r.Request.(*call.UpdateSubscription)
	if err := k.call(&call.Admin{Request: r.Request}); err != nil || !ok {
		return err
	}
	var t *model.Topic
	if k.catalog != nil {
		if s, ok := k.catalog.Subscription(update.Subscription); ok {
			t, _ = k.catalog.TopicByID(s.Topic)
		}
	}
	name, _, _ := model.SplitRef("subscription", update.Subscription)
	return k.retain(t, name, r.Retention)
}

// retain lets a subscription extend its topic's retention only for a caller that could update the
// topic. The topic is nil if this node does not know it.
func (k checker) retain(t *model.Topic, name string, retention time.Duration) *model.Error {
	if retention == 0 || t != nil && retention <= t.Retention() {
		return nil
	}
	err := k.need(auth.Manage, name)
	if err != nil {
		err.Message += ", which a retention longer than the topic's requires"
	}
	return err
}

// lookup allows an unknown alias. The gateway checks again if it finds the alias after a refresh.
func (k checker) lookup(c *call.Lookup) *model.Error {
	if c.Alias == "" {
		return k.describe(k.rules.ShowTopic(c.Topic), c.Topic)
	}
	s, ok := k.catalog.SubscriptionByAlias(c.Alias)
	return k.describe(!ok || k.rules.ShowSubscription(s.Ref()), c.Alias)
}
