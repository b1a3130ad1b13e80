package main

import (
	"context"
	"errors"
	"slices"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

var errNoSource = errors.New("has no subscription that sends dead letters here")

// deadLetterSources returns a function that reports whether a dead letter can have come from a
// topic. Its attributes do not prove that, because any publisher can set them. A topic that the
// caller cannot see passes: publishing to it is denied, which stops the redrive.
func deadLetterSources(ctx context.Context, cl *client.Client, topic string) (func(source string) bool, error) {
	t, err := cl.GetTopic(ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	if err != nil {
		return nil, err
	}
	sources := t.GetDeadLetterSources()
	if len(sources) == 0 { // the node may run a release without that field
		subscriptions, err := cl.ListSubscriptions(ctx, "")
		if err != nil {
			return nil, err
		}
		for _, s := range subscriptions {
			if s.GetDeadLetterTopic() == topic {
				sources = append(sources, s.GetTopic())
			}
		}
	}
	hidden := hiddenTopics(ctx, cl)
	return func(source string) bool { return slices.Contains(sources, source) || hidden(source) }, nil
}
