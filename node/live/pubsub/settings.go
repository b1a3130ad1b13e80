package pubsub

import (
	"cmp"
	"strings"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// Google's limits. Each minimum is also the default.
	minAckDeadlineSeconds, maxAckDeadlineSeconds = 10, 600
	minDeliveryAttempts, maxDeliveryAttempts     = 5, 100

	exactlyOnceAckDeadlineSeconds = 60 // the default with exactly-once delivery

	defaultTTL = 31 * day

	// The smallest native values, because zero means "default" or "unchanged".
	noBackoff   = time.Millisecond
	noRetention = time.Second
)

var (
	minBackoffRange = durationRange{most: 10 * time.Minute, unset: 10 * time.Second}
	maxBackoffRange = durationRange{most: 10 * time.Minute, unset: 10 * time.Minute}
	ttlRange        = durationRange{least: time.Second, most: model.NeverExpires, unset: model.NeverExpires}
)

// subscriptionChange is the native form of a subscription's mutable fields.
type subscriptionChange struct {
	labelPatch
	topic    *model.Topic
	push     model.Push // before the change
	settings model.SubscriptionSettings

	wasExactlyOnce bool
}

// convert converts the given fields of sub, or all mutable ones if fields is nil.
func (c *subscriptionChange) convert(sub *pubsubpb.Subscription, fields fieldSet) error {
	err := onlyFields(sub, "name", "topic", "labels", "filter", "enable_message_ordering", "ack_deadline_seconds",
		"retain_acked_messages", "message_retention_duration", "expiration_policy.ttl",
		"dead_letter_policy.dead_letter_topic", "dead_letter_policy.max_delivery_attempts",
		"retry_policy.minimum_backoff", "retry_policy.maximum_backoff",
		"enable_exactly_once_delivery", "push_config", "bigquery_config.", "cloud_storage_config.", "bigtable_config.")
	wanted := func(field string) bool { return err == nil && (fields == nil || fields[field]) }
	if wanted("labels") {
		err = c.replace(sub.GetLabels())
	}
	if wanted("ack_deadline_seconds") {
		byDefault := int32(minAckDeadlineSeconds)
		if sub.GetEnableExactlyOnceDelivery() {
			byDefault = exactlyOnceAckDeadlineSeconds
		}
		err = c.setAckDeadline(cmp.Or(sub.GetAckDeadlineSeconds(), byDefault))
	}
	// An unchanged false sets nothing.
	if wanted("enable_exactly_once_delivery") && sub.GetEnableExactlyOnceDelivery() {
		c.settings.ExactlyOnce = model.On
	} else if wanted("enable_exactly_once_delivery") && c.wasExactlyOnce {
		c.settings.ExactlyOnce = model.Off
	}
	if wanted("retain_acked_messages") {
		c.setFlag(retainAckedLabel, sub.GetRetainAckedMessages())
	}
	if wanted("message_retention_duration") {
		allowed := retentionRange
		if c.topic.Labels.Get(topicLabel) == "" {
			allowed.unset = noRetention // a default must not extend the retention of a native topic
		}
		c.Retention, err = allowed.parse("message_retention_duration", sub.GetMessageRetentionDuration())
	}
	if wanted("expiration_policy") {
		c.settings.ExpireWhenUnusedIn = defaultTTL
		if policy := sub.GetExpirationPolicy(); policy != nil {
			c.settings.ExpireWhenUnusedIn, err = ttlRange.parse("expiration_policy.ttl", policy.GetTtl())
		}
	}
	if wanted("dead_letter_policy") {
		err = c.setDeadLetterPolicy(sub.GetDeadLetterPolicy(), fields != nil)
	}
	if wanted("push_config") {
		c.settings.Push, err = convertPush(sub.GetPushConfig(), c.push)
	}
	if wanted("retry_policy") {
		err = c.setRetryPolicy(sub.GetRetryPolicy())
	}
	return err
}

func (c *subscriptionChange) setAckDeadline(seconds int32) error {
	if seconds < minAckDeadlineSeconds || seconds > maxAckDeadlineSeconds {
		return model.Invalid("ack_deadline_seconds", "%d is outside the range %d to %d",
			seconds, minAckDeadlineSeconds, maxAckDeadlineSeconds)
	}
	c.settings.AckDeadline = time.Duration(seconds) * time.Second
	return nil
}

func (c *subscriptionChange) setDeadLetterPolicy(policy *pubsubpb.DeadLetterPolicy, update bool) (err error) {
	c.set(deadLetterLabel, policy.GetDeadLetterTopic())
	if policy.GetDeadLetterTopic() == "" && policy.GetMaxDeliveryAttempts() == 0 {
		if update {
			c.settings.MaxAttempts = model.Unlimited
		}
		return nil
	}
	attempts := cmp.Or(policy.GetMaxDeliveryAttempts(), minDeliveryAttempts)
	if attempts < minDeliveryAttempts || attempts > maxDeliveryAttempts {
		return model.Invalid("dead_letter_policy.max_delivery_attempts", "%d is outside the range %d to %d",
			attempts, minDeliveryAttempts, maxDeliveryAttempts)
	}
	c.settings.MaxAttempts = uint32(attempts)
	c.settings.DeadLetterTopic, err = nativeTopic("dead_letter_policy.dead_letter_topic", policy.GetDeadLetterTopic())
	return err
}

func (c *subscriptionChange) setRetryPolicy(policy *pubsubpb.RetryPolicy) error {
	c.settings.MinBackoff, c.settings.MaxBackoff = noBackoff, noBackoff
	if policy == nil {
		c.set(backoffLabel, "")
		return nil
	}
	least, minErr := minBackoffRange.parse("retry_policy.minimum_backoff", policy.GetMinimumBackoff())
	most, maxErr := maxBackoffRange.parse("retry_policy.maximum_backoff", policy.GetMaximumBackoff())
	if err := cmp.Or(minErr, maxErr); err != nil {
		return err
	}
	if least > most {
		return model.Invalid("retry_policy.minimum_backoff", "%v exceeds the maximum_backoff of %v", least, most)
	}
	c.settings.MinBackoff, c.settings.MaxBackoff = max(least, noBackoff), max(most, noBackoff)
	c.set(backoffLabel, least.String()+" "+most.String())
	return nil
}

// retryPolicyOf returns the policy as it was requested, unless a native update has changed it since.
func retryPolicyOf(d *model.Subscription) *pubsubpb.RetryPolicy {
	minText, maxText, _ := strings.Cut(d.Labels.Get(backoffLabel), " ")
	least, minErr := time.ParseDuration(minText)
	most, maxErr := time.ParseDuration(maxText)
	if s := &d.Settings; minErr != nil || maxErr != nil ||
		max(least, noBackoff) != s.MinBackoff || max(most, noBackoff) != s.MaxBackoff {
		// A natively created subscription stores no backoff if it has the default.
		least = cmp.Or(s.MinBackoff, model.DefaultMinBackoff)
		most = max(least, cmp.Or(s.MaxBackoff, model.DefaultMaxBackoff))
		if most <= noBackoff {
			return nil
		} else if least <= noBackoff {
			least = 0
		}
	}
	return &pubsubpb.RetryPolicy{MinimumBackoff: durationpb.New(least), MaximumBackoff: durationpb.New(most)}
}

// subscriptionProto describes a subscription by its native settings, so that it shows native
// updates too. The topic is nil if it is unknown.
func subscriptionProto(d *model.Subscription, t *model.Topic) *pubsubpb.Subscription {
	settings := &d.Settings
	out := &pubsubpb.Subscription{
		Name: d.Alias, Topic: topicNameOf(d), Labels: visibleLabels(d.Labels), Filter: settings.Filter,
		AckDeadlineSeconds: int32(settings.AckDeadline / time.Second), EnableMessageOrdering: settings.KeyOrdered,
		RetainAckedMessages: d.Labels.Get(retainAckedLabel) != "", State: pubsubpb.Subscription_ACTIVE,
		PushConfig: pushProto(settings.Push), ExpirationPolicy: &pubsubpb.ExpirationPolicy{}, RetryPolicy: retryPolicyOf(d),
		EnableExactlyOnceDelivery: settings.ExactlyOnce == model.On,
	}
	if native, err := translateFilter(d.Labels.Get(filterLabel)); err == nil && native == settings.Filter {
		out.Filter = d.Labels.Get(filterLabel)
	}
	if d.Retention > noRetention {
		out.MessageRetentionDuration = durationpb.New(d.Retention)
	}
	if t != nil && !t.Detached {
		out.TopicMessageRetentionDuration = durationpb.New(t.Retention())
	}
	if settings.ExpireWhenUnusedIn != 0 {
		out.ExpirationPolicy.Ttl = durationpb.New(settings.ExpireWhenUnusedIn)
	}
	if settings.DeadLetterTopic != "" {
		out.DeadLetterPolicy = &pubsubpb.DeadLetterPolicy{MaxDeliveryAttempts: int32(settings.MaxAttempts),
			DeadLetterTopic: topicName(settings.DeadLetterTopic, d.Labels.Get(deadLetterLabel))}
	}
	return out
}
