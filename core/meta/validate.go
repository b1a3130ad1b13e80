package meta

import (
	"cmp"
	"unicode/utf8"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

// The most that a cluster can hold, for a client that checks its requests before it sends the first.
const (
	MaxTopics            = maxTopics
	MaxAllPartitions     = maxAllPartitions
	MaxSubscriptions     = maxSubscriptions
	MaxPushSubscriptions = maxPushSubscriptions
)

// Validate returns the error that the metadata group gives a request in any state, or nil.
// A client can use it to check several requests before it sends the first.
func Validate(req call.Request) *model.Error { return validate(req) }

// validate refuses what no state could make right.
func validate(req call.Request) *model.Error {
	switch r := req.(type) {
	case *call.CreateTopic:
		if err := model.ValidateTopicName("name", r.Name); err != nil {
			return err
		}
		if len(r.Owner) > model.MaxNameBytes || !utf8.ValidString(r.Owner) {
			return model.Invalid("owner", "must be text of at most %d bytes", model.MaxNameBytes)
		}
		if err := validateTopic(r.Partitions, r.Settings); err != nil {
			return err
		}
		return validateRetentions(call.TopicSettings.Create(r.Settings))
	case *call.UpdateTopic:
		if err := model.ValidateTopicName("topic", r.Name); err != nil {
			return err
		}
		return validateTopic(r.Partitions, r.Settings)
	case *call.ResizeTopic:
		return validate(&r.UpdateTopic)
	case *call.DeleteTopic:
		return model.ValidateTopicName("topic", r.Name)
	case *call.DetachTopic:
		return model.ValidateTopicName("topic", r.Name)
	case *call.WithOptions:
		return validateOptions(r)
	case *call.CreateSubscription:
		return validateNewSubscription(r)
	case *call.UpdateSubscription:
		if _, _, err := model.SplitRef("subscription", r.Subscription); err != nil {
			return err
		}
		return validateSettings(r.Settings)
	case *call.DeleteSubscription:
		_, _, err := model.SplitRef("subscription", r.Subscription)
		return err
	case *call.ConfigureGroup:
		return validateGroupConfig(&r.Config)
	case *call.UnbindShareGroup:
		return model.ValidateGroupName("group", r.Group)
	case *call.ChangePolicy:
		return r.Validate()
	case *call.OpenOwnedProducer:
		return model.ValidateName("name", r.Name)
	case *call.OpenProducer:
		return model.ValidateName("name", r.Name)
	}
	return nil
}

func validateTopic(partitions uint32, s model.TopicSettings) *model.Error {
	if partitions > model.MaxPartitions {
		return model.Invalid("partitions", "%d exceeds the maximum of %d", partitions, model.MaxPartitions)
	}
	return call.TopicSettings.Validate(s)
}

// validateRetentions looks at a topic's settings with the defaults filled in.
func validateRetentions(s model.TopicSettings) *model.Error {
	if s.LocalRetentionTime > s.RetentionTime {
		return model.Invalid("local_retention_time", "%v exceeds the retention_time of %v",
			s.LocalRetentionTime, s.RetentionTime)
	}
	return nil
}

// subscriptionDefaults returns the settings that a creation stores, except for Push.
func subscriptionDefaults(asked model.SubscriptionSettings) model.SubscriptionSettings {
	return withoutDeadLetters(call.SubscriptionSettings.Create(asked), asked)
}

// withoutDeadLetters removes the dead-letter topic if a request lifts the limit on attempts.
func withoutDeadLetters(stored, asked model.SubscriptionSettings) model.SubscriptionSettings {
	if asked.MaxAttempts == model.Unlimited {
		stored.DeadLetterTopic = ""
	}
	return stored
}

func fill[T comparable](field *T, with T) {
	var zero T
	if *field == zero {
		*field = with
	}
}

func validateNewSubscription(r *call.CreateSubscription) *model.Error {
	if err := model.ValidateTopicName("topic", r.Topic); err != nil {
		return err
	}
	if err := model.ValidateName("name", r.Name); err != nil {
		return err
	}
	switch r.Start.Kind {
	case model.StartEarliest, model.StartLatest, model.StartTime, model.StartEventTime:
	default:
		return model.Invalid("start", "kind %d is unknown; start at earliest, latest or a time", r.Start.Kind)
	}
	if len(r.StartsAt) > model.MaxPartitions {
		return model.Invalid("start", "has %d partitions; at most %d are allowed",
			len(r.StartsAt), model.MaxPartitions)
	}
	if err := validateSettings(r.Settings); err != nil {
		return err
	}
	if _, err := (model.Push{}).Patch(r.Settings.Push); err != nil {
		return err
	}
	return validateTogether(r.Settings)
}

// validateSettings looks at each field for itself.
func validateSettings(s model.SubscriptionSettings) *model.Error {
	if s.Mode != model.ModeOrdered && s.Mode != model.ModeShared {
		return model.Invalid("mode", "%d is unknown; use ordered or shared", s.Mode)
	}
	return cmp.Or(call.SubscriptionSettings.Validate(s), s.Push.Validate())
}

const needsSharedMode = "requires shared mode, because its clients cannot keep the order of a partition; " +
	"create a shared subscription, with key order if you need that"

// validateTogether looks at what fields mean to each other.
func validateTogether(s model.SubscriptionSettings) *model.Error {
	switch {
	case s.MaxAttempts > 0 && s.DeadLetterTopic == "" && !s.Discards():
		return model.Invalid("max_delivery_attempts",
			"requires a dead_letter_topic for messages that exhaust their attempts")
	case s.MaxAttempts == 0 && s.DeadLetterTopic != "":
		return model.Invalid("dead_letter_topic", "requires max_delivery_attempts")
	case s.MinBackoff > s.MaxBackoff && s.MaxBackoff != 0:
		return model.Invalid("min_backoff", "%v exceeds the max_backoff of %v", s.MinBackoff, s.MaxBackoff)
	case s.KeyOrdered && s.Mode != model.ModeShared:
		return model.Invalid("key_ordered", "requires shared mode; ordered mode already preserves key order")
	case s.Push.URL.IsSet() && s.Mode != model.ModeShared:
		return model.Invalid("push", "requires shared mode; add key order to keep the order of each key")
	case s.PushContentType != "" && !s.Push.Format.PostsPayload():
		return model.Invalid("push.content_type", "requires the format raw or pubsub-metadata; the others are JSON")
	case s.ShareGroup != "" && s.Mode != model.ModeShared:
		return model.Invalid("share_group", "requires shared mode")
	case s.DeclaredGroup != "" && s.Mode != model.ModeShared:
		return model.Invalid("declared_share_group", needsSharedMode)
	case s.PubSubName != "" && s.Mode != model.ModeShared:
		return model.Invalid("pubsub_name", needsSharedMode)
	case s.ExactlyOnce == model.On && s.Mode != model.ModeShared:
		return model.Invalid("exactly_once_delivery", "requires shared mode")
	case s.ExactlyOnce == model.On && s.Push.URL.IsSet():
		return model.Invalid("exactly_once_delivery", "is not supported for push subscriptions")
	}
	return nil
}
