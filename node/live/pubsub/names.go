package pubsub

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/tapedeck/tapedeck/core/call"
	"github.com/tapedeck/tapedeck/core/model"
)

const (
	// nativeProject lists every topic under its native name.
	nativeProject     = "projects/_"
	nativeTopicPrefix = nativeProject + "/topics/"
	deletedTopic      = "_deleted-topic_"
	snapshotPrefix    = "_snapshot."

	// With snapshotPrefix and a dot, these fill model.MaxNameBytes.
	maxNativeProject = 37
	maxNativeID      = 80
)

var (
	notInNativeProject = regexp.MustCompile(`[^a-z0-9_-]`)
	notInNativeID      = regexp.MustCompile(`[^a-z0-9._-]`)
)

// native returns PROJECT.ID. Stored topics are found by this name, so the mapping must never change.
func (n resourceName) native() string {
	return nativePart(n.project, notInNativeProject, maxNativeProject) + "." + nativePart(n.id, notInNativeID, maxNativeID)
}

// nativePart returns part itself if possible, and otherwise a readable form with a hash. That
// form starts with an underscore, which no project or ID does.
func nativePart(part string, forbidden *regexp.Regexp, limit int) string {
	if len(part) <= limit && !forbidden.MatchString(part) {
		return part
	}
	sum := sha256.Sum256([]byte(part))
	readable, hash := "_"+forbidden.ReplaceAllString(strings.ToLower(part), "-"), fmt.Sprintf("-%x", sum[:8])
	return readable[:min(len(readable), limit-len(hash))] + hash
}

// NativeTopic returns the native name of projects/PROJECT/topics/ID.
func NativeTopic(name string) (string, error) { return nativeTopic("topic", name) }

// nativeTopic returns the native name of a topic, which need not exist.
func nativeTopic(field, name string) (string, error) {
	if native, ok := strings.CutPrefix(name, nativeTopicPrefix); ok {
		if err := model.ValidateTopicName(field, native); err != nil {
			return "", err
		}
		return native, nil
	}
	parsed, err := parseName(field, name, topics)
	if err != nil {
		return "", err
	}
	return parsed.native(), nil
}

// topicName is the inverse of nativeTopic. It prefers the name stored in a label, if that is correct.
func topicName(native, stored string) string {
	project, id, _ := strings.Cut(native, ".")
	for _, name := range []string{stored, resourceName{project, topics, id}.String()} {
		if mapped, err := nativeTopic("", name); err == nil && mapped == native {
			return name
		}
	}
	return nativeTopicPrefix + native
}

// topicNameOf returns the topic field of a subscription or snapshot.
func topicNameOf(d *model.Subscription) string {
	if d.DetachedTopic != "" {
		return deletedTopic
	}
	return topicName(d.TopicName, d.Labels.Get(topicLabel))
}

// parseNewName parses the name of a new subscription or snapshot. For an empty name it generates
// one in the project of parent, which is a valid resource name.
func parseNewName(name, parent string, c collection) (resourceName, error) {
	if name == "" {
		name = resourceName{strings.Split(parent, "/")[1], c, "auto-" + strings.ToLower(rand.Text())}.String()
	}
	return parseName("name", name, c)
}

// resolveSubscription returns a subscription's definition from this node's catalog. It contacts
// the metadata leader only if the name is unknown.
func (s *server) resolveSubscription(ctx context.Context, name string) (*subscription, error) {
	if _, err := parseName("subscription", name, subscriptions); err != nil {
		return nil, err
	}
	found, err := submit[*call.LookupResult](ctx, s, &call.Lookup{Alias: name})
	if err != nil {
		return nil, err
	}
	return &subscription{found.Subscription}, nil
}

// subscription is what the delivery methods know of one.
type subscription struct {
	model.Subscription
}

func (s *subscription) exactlyOnce() bool { return s.Settings.ExactlyOnce == model.On }
