package contract

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

func withOptions(q call.Request, o call.Options) call.Client {
	return admin(&call.WithOptions{Request: q, Options: o})
}

func (c *cluster) lookup(q call.Lookup) *call.LookupResult {
	q.Fresh = true
	return c.must(&q).(*call.LookupResult)
}

// labels patches the labels of a topic and of a subscription, and compares them with a map.
func labels(c *cluster) {
	c.start(1)
	alias := strings.Repeat("a", 1024)
	create := func(name string, o call.Options) call.Client {
		return &call.CreateSubscriptionCall{Topic: "t", Name: name, Options: &o}
	}
	c.must(create("s", call.Options{Alias: alias, Retention: time.Hour}))
	c.patchLabels(&call.UpdateTopic{Name: "t"},
		func(o call.Options) call.Client { return withOptions(&call.CreateTopic{Name: "t"}, o) },
		func() model.Labels { return c.lookup(call.Lookup{Topic: "t"}).Topic.Labels })
	c.patchLabels(&call.UpdateSubscription{Subscription: sub},
		func(o call.Options) call.Client { return create("s", o) },
		func() model.Labels { return c.lookup(call.Lookup{Alias: alias}).Subscription.Labels })

	c.refused("alias", create("new", call.Options{Alias: alias + "a"}), create("new", call.Options{Alias: "\xff"}))
	c.refused("retention_time", create("new", call.Options{Retention: time.Second - 1}))
	c.refused("options", withOptions(&call.DeleteTopic{Name: "t", Force: true}, call.Options{}),
		withOptions(&call.CreateTopic{Name: "new"}, call.Options{Alias: "a"}),
		withOptions(&call.UpdateTopic{Name: "t"}, call.Options{Retention: time.Hour}))
	c.refused(model.AlreadyExists, create("new", call.Options{Alias: alias}), create("s", call.Options{Alias: "a"}),
		create("s", call.Options{Retention: time.Minute}),
		withOptions(&call.CreateTopic{Name: "t", Partitions: 2}, call.Options{}))
	c.admin(&call.CreateTopic{Name: "other"})
	c.refused(model.NotFound, withOptions(&call.UpdateTopic{Name: "new"}, call.Options{}),
		withOptions(&call.UpdateSubscription{Subscription: "t/new"}, call.Options{}), &call.Lookup{Topic: "new"},
		&call.CreateSubscriptionCall{Topic: "t", Name: "new", From: "t/missing"},
		&call.CreateSubscriptionCall{Topic: "other", Name: "new", From: sub}, admin(&call.DetachTopic{Name: "new"}))
	c.admin(&call.DetachTopic{Name: "t"})
	found := c.lookup(call.Lookup{Alias: alias})
	c.equal("retention", found.Subscription.Retention, time.Hour)
	c.refused(model.FailedPrecondition, admin(&call.DetachTopic{Name: found.Topic.Name}))
}

func (c *cluster) patchLabels(update call.Request, create func(call.Options) call.Client, stored func() model.Labels) {
	const limit = 80
	want := map[string]string{}
	compare := func() {
		var sorted model.Labels
		for _, key := range slices.Sorted(maps.Keys(want)) {
			sorted = append(sorted, model.Label{Key: key, Value: want[key]})
		}
		c.require(slices.Equal(stored(), sorted), "the labels differ from %.20q", sorted)
	}
	keys := []string{"a", "b", "é", strings.Repeat("k", 128)}
	for range 8 {
		removed := random.Pick(c.rand, keys...)
		l := model.Label{Key: random.Pick(c.rand, keys...), Value: strings.Repeat("v", random.Pick(c.rand, 0, 1, 1024))}
		c.must(withOptions(update, call.Options{Labels: model.Labels{l}, RemoveLabels: []string{removed}}))
		delete(want, removed)
		want[l.Key] = l.Value
		compare()
	}
	only := func(key, value string) call.Options {
		return call.Options{Labels: model.Labels{{Key: key, Value: value}}}
	}
	for _, key := range []string{"", "a=b", "a b", "a\n", "\xff", strings.Repeat("k", 129)} {
		c.refused("labels", withOptions(update, only(key, "")))
		c.refused("remove_labels", withOptions(update, call.Options{RemoveLabels: []string{key}}))
	}
	c.refused("labels", withOptions(update, only("a", "\xff")), withOptions(update, only("a", strings.Repeat("v", 1025))))
	for i := 0; len(want) < limit; i++ {
		want[fmt.Sprint("key", i)] = "v"
	}
	c.must(withOptions(update, call.Options{Labels: model.LabelsOf(want)}))
	c.refused("labels", withOptions(update, only("excess", "")))
	c.refused("options", withOptions(update, call.Options{Exclusive: true}), withOptions(update, call.Options{Alias: "a"}),
		create(call.Options{RemoveLabels: keys}))
	c.must(create(only("key0", "v")))
	c.refused(model.AlreadyExists, create(only("key0", "other")), create(call.Options{Exclusive: true}))
	c.admin(update)
	c.wait(time.Second) // for a checkpoint
	c.disrupt()
	compare()
}
