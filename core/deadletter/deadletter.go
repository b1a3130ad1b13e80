package deadletter

import (
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
)

// Prefixes of the attributes that describe a dead letter's origin.
const (
	NativePrefix = "tapedeck.dead-letter."
	GooglePrefix = "CloudPubSubDeadLetterSource"
)

// IsOrigin reports whether an attribute describes a dead letter's origin.
func IsOrigin(a batch.Attribute) bool {
	return strings.HasPrefix(a.Name, NativePrefix) || strings.HasPrefix(a.Name, GooglePrefix)
}

// kafkaPrefix begins the headers that Kafka adds to a share group's dead letters.
const kafkaPrefix = "__dlq.errors."

// IsKafkaOrigin reports whether an attribute is one of those headers.
func IsKafkaOrigin(a batch.Attribute) bool { return strings.HasPrefix(a.Name, kafkaPrefix) }

// AddKafkaOrigin adds Kafka's headers to the native attributes of a share group's dead letter. Unlike Google's they are
// stored, because Kafka consumers get stored batches.
func AddKafkaOrigin(attributes map[string]string, group string) {
	attributes[NativePrefix+"share-group"] = group
	for _, names := range [][2]string{{"topic", "topic"}, {"partition", "partition"}, {"offset", "offset"},
		{"group", "share-group"}, {"delivery.count", "attempts"}, {"message", "reason"}} {
		attributes[kafkaPrefix+names[0]] = attributes[NativePrefix+names[1]]
	}
}

// WithoutOrigin removes the attributes that dead-lettering has added. It modifies its argument.
func WithoutOrigin(attributes []batch.Attribute) []batch.Attribute {
	hasKafkaOrigin := Native(attributes, "share-group") != ""
	return slices.DeleteFunc(attributes, func(a batch.Attribute) bool {
		return strings.HasPrefix(a.Name, NativePrefix) || (hasKafkaOrigin && IsKafkaOrigin(a))
	})
}

// WithGoogleAttributes returns a dead letter's attributes with Google's derived from the native ones.
// It returns those of other messages unchanged, and never modifies its argument.
func WithGoogleAttributes(attributes []batch.Attribute) []batch.Attribute {
	attempts := Native(attributes, "attempts")
	if attempts == "" {
		return attributes
	}
	out := slices.DeleteFunc(slices.Clone(attributes), func(a batch.Attribute) bool {
		return strings.HasPrefix(a.Name, GooglePrefix)
	})
	add := func(name, value string) { out = append(out, batch.Attribute{Name: GooglePrefix + name, Value: value}) }
	add("DeliveryCount", attempts)
	alias, isGoogle := strings.CutPrefix(Native(attributes, "subscription-alias"), "projects/")
	if project, id, ok := strings.Cut(alias, "/subscriptions/"); ok && isGoogle {
		add("Subscription", id)
		add("SubscriptionProject", project)
	} else {
		add("Subscription", Native(attributes, "subscription"))
	}
	if at, err := time.Parse(time.RFC3339Nano, Native(attributes, "append-time")); err == nil {
		add("TopicPublishTime", at.Format("2006-01-02T15:04:05.000-07:00"))
	}
	return out
}

// Native returns the value of the attribute NativePrefix+suffix, or "".
func Native(attributes []batch.Attribute, suffix string) string {
	for _, a := range attributes {
		if name, ok := strings.CutPrefix(a.Name, NativePrefix); ok && name == suffix {
			return a.Value
		}
	}
	return ""
}
