package contract

import (
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/kafka/sharegroup"
	"github.com/tapedeck/tapedeck/core/model"
)

// declaredSubscription replaces the group's own subscription with an operator's, which also has a Pub/Sub name.
// Both names and the progress must outlast a fault and the deletion of the group.
func (c *cluster) declaredSubscription() {
	const ref, name = "t/declared", "projects/sim/subscriptions/declared"
	create := &call.CreateSubscriptionCall{Topic: "t", Name: "declared", Start: model.Start{Kind: model.StartLatest},
		Settings: model.SubscriptionSettings{Mode: model.ModeShared, PubSubName: name, DeclaredGroup: shareGroup.Group}}
	c.refused(model.AlreadyExists, create)
	c.must(&call.DeleteGroup{GroupRef: shareGroup})
	c.must(create)
	c.must(publishTo(0, c.messages(2)...))
	c.wait(sharePrompt) // all nodes learn of it
	s := c.shareSession("a", 0)
	s.ack(s.fetch(1), sharegroup.Accept)

	c.must(&call.DeleteGroup{GroupRef: shareGroup})
	c.disrupt()
	c.equal("the rest of the backlog", len(c.shareSession("b", 0).fetchAll()), 1)
	c.refused(model.NotFound, &call.GetSubscription{Subscription: sub})
	c.equal("the subscription with the Pub/Sub name", c.lookup(call.Lookup{Alias: name}).Subscription.Ref(), ref)

	c.admin(&call.UpdateSubscription{Subscription: ref,
		Settings: model.SubscriptionSettings{PubSubName: model.NoName, DeclaredGroup: model.NoName}})
	c.refused(model.NotFound, &call.Lookup{Alias: name, Fresh: true}, &call.GetGroup{GroupRef: shareGroup})
}
