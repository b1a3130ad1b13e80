package apptest

import (
	"context"
	"fmt"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/live/pubsub"
)

// isPubsubName tells projects/P/topics/T and the like from TOPIC/NAME with a topic named projects.
func isPubsubName(name string) bool {
	return strings.HasPrefix(name, "projects/") && strings.Count(name, "/") > 1
}

// nativeTopic accepts a topic's native or Pub/Sub name.
func nativeTopic(name string) (string, error) {
	if !isPubsubName(name) {
		return name, nil
	}
	native, err := pubsub.NativeTopic(name)
	if err != nil {
		return "", &client.Error{Code: connect.CodeInvalidArgument, Message: err.Error()}
	}
	return native, nil
}

// nativeSubscription accepts TOPIC/NAME, projects/P/subscriptions/NAME and projects/P/topics/T/NAME.
func (c *Cluster) nativeSubscription(ctx context.Context, name string) (string, error) {
	if !isPubsubName(name) {
		return name, nil
	}
	alias := name
	var topic string // empty unless the name has it
	if parts := strings.Split(name, "/"); len(parts) == 5 {
		alias = fmt.Sprintf("projects/%s/subscriptions/%s", parts[1], parts[4])
		var err error
		if topic, err = nativeTopic(strings.Join(parts[:4], "/")); err != nil {
			return "", err
		}
	}
	subscriptions, err := c.admin.ListSubscriptions(ctx, topic)
	if err != nil {
		return "", err
	}
	for _, s := range subscriptions {
		if s.GetAlias() == alias {
			return s.GetTopic() + "/" + s.GetName(), nil
		}
	}
	return "", &client.Error{Code: connect.CodeNotFound,
		Message: fmt.Sprintf("there is no subscription %.300q; use projects/PROJECT/subscriptions/NAME", name)}
}

// topicOf returns the topic of an operation on a topic or subscription.
func topicOf(op *checker.Op) string {
	topic, _, _ := strings.Cut(subject(op), "/")
	return topic
}

// hasSeenTopic reports whether a request has created or used a topic. It requires r.mu.
func (r *recorder) hasSeenTopic(topic string) bool {
	for i := range r.exchanges {
		if op := &r.exchanges[i].op; op.Outcome != checker.OutcomeRefused && topicOf(op) == topic {
			return true
		}
	}
	return false
}
