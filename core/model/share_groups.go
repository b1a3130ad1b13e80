package model

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// A Kafka share group consumes one shared subscription on each of its topics. The catalog records that in the
// subscription's settings.

// Kafka's defaults for a share group.
const (
	DefaultShareAckDeadline = 30 * time.Second
	DefaultShareAttempts    = 5
)

// GroupRetention is how long the unused state of a Kafka group is kept: the group, or an offset.
const GroupRetention = 30 * 24 * time.Hour

// shareBackoff is the shortest backoff. Kafka redelivers at once.
const shareBackoff = time.Millisecond

// DropsRejected reports whether a rejected message is dropped, as in Kafka.
func (s *SubscriptionSettings) DropsRejected() bool {
	return s.Automatic == On && s.DeadLetterTopic == ""
}

// Discards reports whether a message is also dropped after its last attempt. Only a subscription that a share group
// has created can have a limit on attempts without a dead-letter topic.
func (s *SubscriptionSettings) Discards() bool { return s.DropsRejected() && s.MaxAttempts > 0 }

// MayReject reports whether a consumer can give a message up.
func (s *SubscriptionSettings) MayReject() bool { return s.MaxAttempts > 0 || s.DropsRejected() }

// BelongsToGroup reports whether the permissions on ShareGroup and the topic suffice for its Kafka clients.
func (s *SubscriptionSettings) BelongsToGroup() bool {
	return s.Automatic == On || s.DeclaredGroup != ""
}

// GroupConfig is what Kafka clients have configured for a group ID. It exists independently of the group.
type GroupConfig struct {
	Name string
	// Values has Kafka's keys, so that they read back. The core never interprets them.
	Values Labels
	Share  ShareSettings
	// Grantor is the principal that has chosen Share.DeadLetterTopic. It is empty for an admin.
	Grantor string
	// GrantorGroups is an auth.Groups with the grantor's groups that had rules at that time.
	GrantorGroups string
	Changed       uint64 // the catalog version of the last change
}

// ShareSettings is the part of a group's configuration that its subscriptions take. Zero values mean Kafka's defaults.
type ShareSettings struct {
	FromEarliest    bool
	StartAge        time.Duration // if not 0, a subscription starts at the first message that is at most this old
	AckDeadline     time.Duration
	MaxAttempts     uint32
	DeadLetterTopic string
}

// Start returns where a subscription begins that is created now.
func (s ShareSettings) Start(now Wall) Start {
	switch {
	case s.FromEarliest:
		return Start{Kind: StartEarliest}
	case s.StartAge > 0:
		return Start{Kind: StartEventTime, Time: max(0, now-Wall(s.StartAge))}
	}
	return Start{Kind: StartLatest}
}

// Settings returns those with which the group asks for a subscription. From cluster version 8 on, the metadata group
// replaces Kafka's defaults for retries.
func (s ShareSettings) Settings(group string) SubscriptionSettings {
	return SubscriptionSettings{
		Mode:            ModeShared,
		AckDeadline:     cmp.Or(s.AckDeadline, DefaultShareAckDeadline),
		MaxAttempts:     cmp.Or(s.MaxAttempts, DefaultShareAttempts),
		DeadLetterTopic: s.DeadLetterTopic,
		MinBackoff:      shareBackoff,
		MaxBackoff:      shareBackoff,
		ShareGroup:      group,
		Automatic:       On,
	}
}

// ShareSubscriptionRef returns the subscription through which a share group reads a topic. It need not exist.
func ShareSubscriptionRef(c Catalog, group, topic string) string {
	ref := topic + "/" + ShareSubscriptionName(group)
	// Every fetch asks for each of its topics, so the usual case must not search.
	if s, exists := c.Subscription(ref); exists && s.Settings.ShareGroup == group {
		return ref
	}
	for _, s := range c.ShareSubscriptions(group) {
		if s.TopicName == topic {
			return s.Ref()
		}
	}
	return ref
}

// ShareSubscriptionName returns the name of a share group's subscriptions, unless another is declared as the group's.
// Stored subscriptions are found by it, so the mapping must never change.
func ShareSubscriptionName(group string) string {
	// Names with a leading underscore are those of other groups, and of Pub/Sub's snapshots. Redrive keeps its
	// progress in a subscription, too.
	isReserved := strings.HasPrefix(group, "_") || group == "redrive"
	if !isReserved && ValidateName("", group) == nil {
		return group
	}
	const readableBytes = 80
	sum := sha256.Sum256([]byte(group))
	return fmt.Sprintf("_%s-%x", ReadableName(group, readableBytes), sum[:8])
}

// ReadableName returns up to limit bytes that resemble a text, and have only a-z, 0-9, _ and -.
func ReadableName(text string, limit int) string {
	name := []byte(text[:min(len(text), limit)])
	for i, c := range name {
		switch {
		case 'A' <= c && c <= 'Z':
			name[i] = c - 'A' + 'a'
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '_':
		default:
			name[i] = '-'
		}
	}
	return string(name)
}
