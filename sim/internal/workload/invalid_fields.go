package workload

import (
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/sim/internal/random"
)

// This file has the invalid client's requests with a bad name, option or position. See docs/reference/limits.md.

// missingPartition is beyond any topic.
const missingPartition = 20_000

func asAdmin(q call.Request) call.Client { return &call.Admin{Request: q, Force: true} }

func (k *invalidLoad) anyOf(field string, requests ...call.Client) invalidRequest {
	return invalidField(field, random.Pick(k.rand, requests...))
}

func (k *invalidLoad) badName() string {
	return random.Pick(k.rand, ".", "..", "a+b", "a b", "é", strings.Repeat("n", 250))
}

func (k *invalidLoad) names() invalidRequest {
	bad := k.badName()
	ref := random.Pick(k.rand, k.topic, k.topic+"/"+bad, bad+"/s")
	return random.Pick(k.rand,
		k.anyOf("name", asAdmin(&call.CreateTopic{Name: bad}), asAdmin(&call.CreateTopic{}),
			&call.OpenProducerCall{Name: bad}, &call.CreateSubscriptionCall{Topic: k.topic, Name: bad}),
		k.anyOf("topic", &call.GetTopic{Name: bad}, &call.Fetch{Topic: bad}, asAdmin(&call.UpdateTopic{Name: bad}),
			asAdmin(&call.DeleteTopic{Name: bad}), &call.CreateSubscriptionCall{Topic: bad, Name: markerName},
			&call.Publish{Topic: bad, Messages: []batch.Message{validMessage()}},
			&call.Fetch{Topic: model.StagingName(k.topic)}, asAdmin(&call.DeleteTopic{Name: model.StagingName(k.topic)})),
		k.anyOf("subscription", &call.GetSubscription{Subscription: ref}, &call.Pull{Subscription: ref},
			&call.Seek{Subscription: ref}, asAdmin(&call.UpdateSubscription{Subscription: ref}),
			asAdmin(&call.DeleteSubscription{Subscription: ref})))
}

func (k *invalidLoad) creation() invalidRequest {
	subscribe := func(s model.SubscriptionSettings) call.Client {
		return &call.CreateSubscriptionCall{Topic: k.topic, Name: markerName, Settings: s}
	}
	owner := random.Pick(k.rand, "\xff", strings.Repeat("o", 129))
	return random.Pick(k.rand,
		invalidField("partitions", asAdmin(&call.CreateTopic{Name: markerName, Partitions: 10_001})),
		invalidField("owner", asAdmin(&call.CreateTopic{Name: markerName, Owner: owner})),
		invalidField("mode", subscribe(model.SubscriptionSettings{Mode: 9})),
		invalidField("key_ordered", subscribe(model.SubscriptionSettings{KeyOrdered: true})),
		invalidField("min_backoff", subscribe(model.SubscriptionSettings{MinBackoff: time.Minute, MaxBackoff: time.Second})),
		invalidField("max_delivery_attempts", subscribe(model.SubscriptionSettings{MaxAttempts: 1})),
		k.anyOf("dead_letter_topic", subscribe(model.SubscriptionSettings{DeadLetterTopic: "missing"}),
			subscribe(model.SubscriptionSettings{MaxAttempts: 1, DeadLetterTopic: k.topic})),
		invalidField("start", &call.CreateSubscriptionCall{Topic: k.topic, Name: markerName,
			Start: model.Start{Kind: model.StartOffsets}}))
}

func (k *invalidLoad) options() invalidRequest {
	with := func(q call.Request, o call.Options) call.Client {
		return asAdmin(&call.WithOptions{Request: q, Options: o})
	}
	subscribe := func(o call.Options) call.Client {
		return &call.CreateSubscriptionCall{Topic: k.topic, Name: markerName, Options: &o}
	}
	create := &call.CreateTopic{Name: markerName}
	update := &call.UpdateTopic{Name: k.topic, Settings: model.TopicSettings{RetentionBytes: markerBytes}}
	key := random.Pick(k.rand, "", "a=b", "a b", "a\n", "\xff", strings.Repeat("k", 129))
	label := random.Pick(k.rand, model.Label{Key: key}, model.Label{Key: "a", Value: "\xff"},
		model.Label{Key: "a", Value: strings.Repeat("v", 1025)})
	labeled := call.Options{Labels: model.Labels{label}}
	return random.Pick(k.rand,
		k.anyOf("labels", with(create, labeled), with(update, labeled), subscribe(labeled)),
		invalidField("remove_labels", with(update, call.Options{RemoveLabels: []string{key}})),
		invalidField("alias", subscribe(call.Options{Alias: random.Pick(k.rand, "\xff", strings.Repeat("a", 1025))})),
		invalidField("retention_time", subscribe(call.Options{Retention: time.Second - 1})),
		k.anyOf("options", with(create, call.Options{Alias: "a"}), with(update, call.Options{Retention: time.Hour}),
			with(update, call.Options{Exclusive: true}), with(&call.DeleteTopic{Name: markerName}, call.Options{}),
			subscribe(call.Options{RemoveLabels: []string{"a"}})))
}

func (k *invalidLoad) publication() invalidRequest {
	valid := []batch.Message{validMessage()}
	tooFar := []call.ScheduledMessage{{Message: valid[0], Delay: model.MaxScheduleAhead + time.Minute}}
	return random.Pick(k.rand,
		k.anyOf("messages", &call.Publish{Topic: k.topic}, &call.Schedule{Topic: k.topic},
			&call.Schedule{Topic: k.topic, Messages: tooFar}),
		k.anyOf("ids", &call.CancelScheduled{Topic: k.topic}, &call.CancelScheduled{Topic: k.topic, IDs: []string{"17"}}),
		k.anyOf("partition", &call.Fetch{Topic: k.topic, Partition: missingPartition},
			&call.Publish{Topic: k.topic, HasPartition: true, Partition: missingPartition, Messages: valid}),
		invalidField("producer.id", &call.Publish{Topic: k.topic, Producer: 1 << 30, Epoch: 1, Messages: valid}))
}

// cursorRequest addresses a subscription that other clients use.
func (k *invalidLoad) cursorRequest() invalidRequest {
	if len(k.run.Refs) == 0 {
		return k.names()
	}
	ref, bad := random.Pick(k.rand, k.run.Refs...), k.badName()
	first, badMember := []call.PartitionOffset{{}}, model.MemberID(bad)
	return random.Pick(k.rand,
		invalidField("name", &call.Snapshot{Subscription: ref, Name: bad}),
		invalidField("snapshot", &call.Seek{Subscription: ref, To: model.Start{Kind: model.StartSnapshot}, Snapshot: bad}),
		k.anyOf("member", &call.Pull{Subscription: ref, Member: badMember},
			&call.Ack{Subscription: ref, Member: badMember, Offsets: first},
			&call.ExtendLease{Subscription: ref, Member: badMember},
			&call.LeaveSubscription{Subscription: ref, Member: badMember}),
		k.anyOf("offsets", &call.Nack{Subscription: ref, Member: markerName},
			&call.Seek{Subscription: ref, To: model.Start{Kind: model.StartOffsets}}),
		invalidField("delay", &call.Nack{Subscription: ref, Member: markerName, Offsets: first, Delay: time.Hour + 1}),
		invalidField("extension", &call.ExtendLease{Subscription: ref, Member: markerName, Offsets: first,
			Extension: k.outside(time.Second, 10*time.Minute)}),
		k.anyOf("partitions", &call.Seek{Subscription: ref, Partitions: []model.Partition{0, 0}},
			&call.Seek{Subscription: ref, Partitions: []model.Partition{0, missingPartition}}))
}
