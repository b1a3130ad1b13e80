package main

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/checker"
	"github.com/tapedeck/tapedeck/client"
)

// The queue load adds a shared subscription with nacks and dead letters, and a filtered one.
const (
	sharedRef       = topicName + "/workers"
	filteredRef     = topicName + "/filtered"
	deadLetterTopic = "dead-letters"
	maxAttempts     = 3

	tagAttribute = "tag"
	tagPoison    = "poison" // nacked on every attempt
	tagRetry     = "retry"  // nacked on the first attempt
	tagWanted    = "wanted" // passes the filter
	wantedFilter = `attributes.` + tagAttribute + ` == "` + tagWanted + `"`
)

// attributesFor tags a producer's nth message.
func attributesFor(n uint64) map[string]string {
	tag := "other"
	switch {
	case n%500 == 0:
		tag = tagPoison
	case n%50 == 0:
		tag = tagRetry
	case n%3 == 0:
		tag = tagWanted
	}
	return map[string]string{tagAttribute: tag}
}

func shouldNack(m *client.Message) bool {
	tag := m.Attributes[tagAttribute]
	return tag == tagPoison || tag == tagRetry && m.Attempt <= 1
}

func (l *load) defineQueue(ctx context.Context, c *client.Client) error {
	_, err := c.CreateTopic(ctx, &tapedeckv1.CreateTopicRequest{
		Name: deadLetterTopic, Partitions: 1, Replicas: l.cfg.replicas})
	if err != nil {
		return fmt.Errorf("create the dead-letter topic: %w", err)
	}
	for _, req := range []*tapedeckv1.CreateSubscriptionRequest{
		{Name: "workers", Mode: tapedeckv1.Mode_MODE_SHARED, MaxDeliveryAttempts: maxAttempts,
			DeadLetterTopic: deadLetterTopic},
		{Name: "filtered", Filter: wantedFilter},
	} {
		req.Topic, req.SessionTimeout = topicName, durationpb.New(sessionTimeout)
		if _, err := c.CreateSubscription(ctx, req); err != nil {
			return fmt.Errorf("create subscription %s: %w", req.GetName(), err)
		}
	}
	return nil
}

// readDeadLetters returns the dead-letter topic's log for the checker.
func (l *load) readDeadLetters(ctx context.Context, o *outcome) (checker.FinalLog, error) {
	r := newRaw(l.cluster.Nodes[0])
	r.topic = deadLetterTopic
	log, err := r.readLog(ctx, 0)
	if err != nil {
		return log, fmt.Errorf("read the dead letters: %w", err)
	}
	if len(log.Messages) == 0 {
		o.problem("the load produced no dead letters")
	}
	fmt.Println("dead letters:", len(log.Messages))
	return log, nil
}
