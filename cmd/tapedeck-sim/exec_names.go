package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tapedeck/tapedeck/internal/testkit/appexec"
)

// parseExecTopic parses NAME[:PARTITIONS]. The project in a Pub/Sub name can have a colon too.
func parseExecTopic(text string) (appexec.Topic, error) {
	colon := strings.LastIndex(text, ":")
	if colon <= strings.LastIndex(text, "/") {
		return appexec.Topic{Name: text}, nil
	}
	partitions, err := strconv.ParseUint(text[colon+1:], 10, 32)
	if err != nil || partitions == 0 {
		return appexec.Topic{}, fmt.Errorf("--topic=%q is not of the form orders or orders:3", text)
	}
	return appexec.Topic{Name: text[:colon], Partitions: uint32(partitions)}, nil
}

// parseExecSubscription parses TOPIC/NAME, where TOPIC can be a Pub/Sub name. A Pub/Sub subscription's own name
// lacks the topic, so it needs exactly one of topics to be a Pub/Sub topic.
func parseExecSubscription(text string, topics []appexec.Topic) (appexec.Subscription, error) {
	parts := strings.Split(text, "/")
	isPubsub := len(parts) > 2 && parts[0] == "projects"
	switch {
	case len(parts) == 2:
		return appexec.Subscription{Topic: parts[0], Name: parts[1]}, nil
	case isPubsub && len(parts) == 5:
		name := fmt.Sprintf("projects/%s/subscriptions/%s", parts[1], parts[4])
		return appexec.Subscription{Topic: strings.Join(parts[:4], "/"), Name: name}, nil
	case isPubsub && len(parts) == 4 && parts[2] == "subscriptions":
		var candidates []string
		for _, topic := range topics {
			if strings.HasPrefix(topic.Name, "projects/") {
				candidates = append(candidates, topic.Name)
			}
		}
		if len(candidates) != 1 {
			return appexec.Subscription{}, fmt.Errorf("--subscription=%q names no topic: use projects/PROJECT/topics/TOPIC/NAME",
				text)
		}
		return appexec.Subscription{Topic: candidates[0], Name: text}, nil
	}
	return appexec.Subscription{}, fmt.Errorf(
		"--subscription=%q is not of the form orders/mail or projects/shop/topics/orders/mail", text)
}
