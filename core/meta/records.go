package meta

import (
	"time"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// From cluster version 4 on, a topic or subscription in a snapshot is its version 1 layout followed by
// tagged fields. The tags from call.FirstSettingTag on belong to its settings.

var topicFields = tagged.Within(func(t *model.Topic) *model.TopicSettings { return &t.Settings },
	call.TopicSettings.Tagged(),
	tagged.List(1, "labels", compat.V2, func(t *model.Topic) *model.Labels { return &t.Labels }, call.CodeLabels),
	tagged.Value(2, "token", compat.V2, func(t *model.Topic) *uint64 { return &t.Token }, wire.Uint),
	tagged.Value(3, "subscription retention", compat.V2,
		func(t *model.Topic) *time.Duration { return &t.SubscriptionRetention }, wire.Int),
	tagged.Value(4, "detached", compat.V2, func(t *model.Topic) *bool { return &t.Detached }, (*wire.Codec).Bool),
	tagged.List(5, "restored ends", compat.V3,
		func(t *model.Topic) *[]model.Offset { return &t.RestoredEnds }, codeOffsets),
	tagged.Value(6, "cleanup", compat.V3, func(t *model.Topic) *model.Cleanup { return &t.Cleanup }, call.CodeCleanup),
	tagged.List(7, "Kafka configuration", compat.V4,
		func(t *model.Topic) *model.Labels { return &t.KafkaConfig }, call.CodeLabels),
	tagged.Value(8, "key hash", compat.V8, func(t *model.Topic) *model.KeyHash { return &t.KeyHash }, wire.Uint),
	tagged.Value(20, "former dead-letter topic", compat.V8,
		func(t *model.Topic) *bool { return &t.WasDeadLetterTopic }, (*wire.Codec).Bool),
)

var subscriptionFields = tagged.Within(func(d *model.Subscription) *model.SubscriptionSettings { return &d.Settings },
	call.SubscriptionSettings.Tagged(),
	tagged.List(1, "labels", compat.V2, func(d *model.Subscription) *model.Labels { return &d.Labels }, call.CodeLabels),
	tagged.Value(2, "token", compat.V2, func(d *model.Subscription) *uint64 { return &d.Token }, wire.Uint),
	tagged.Value(3, "alias", compat.V2, func(d *model.Subscription) *string { return &d.Alias }, wire.String),
	tagged.Value(4, "retention", compat.V2, func(d *model.Subscription) *time.Duration { return &d.Retention }, wire.Int),
	tagged.Value(5, "detached topic", compat.V2,
		func(d *model.Subscription) *string { return &d.DetachedTopic }, wire.String),
	tagged.Value(6, "push", compat.V3, func(d *model.Subscription) *model.Push { return &d.Settings.Push }, call.CodePush),
	tagged.Value(7, "last change of push", compat.V6,
		func(d *model.Subscription) *uint64 { return &d.PushChanged }, wire.Uint),
)

func codeOffsets(c *wire.Codec, offsets *[]model.Offset) {
	wire.Slice(c, offsets, wire.Uint[model.Offset])
}

// codeRecords encodes or decodes the topics, subscriptions and brokers.
func (s *state) codeRecords(c *wire.Codec) {
	if s.clusterVersion < compat.V4 {
		s.codeRecordsBeforeTags(c)
		return
	}
	wire.Slice(c, &s.topics, pointed(func(c *wire.Codec, t *model.Topic) {
		codeTopic(c, t)
		topicFields.Code(c, t)
	}))
	wire.Slice(c, &s.subscriptions, pointed(func(c *wire.Codec, d *model.Subscription) {
		codeSubscription(c, d)
		subscriptionFields.Code(c, d)
	}))
	s.codeBrokers(c)
}
