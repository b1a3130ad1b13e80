//go:build integration

package handlertest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// loseDeadLetter lets retention delete three dead letters: one that waits, one that was dismissed, and one in a topic
// that a Pub/Sub subscription consumes. Only the first is announced and counted, although somebody has looked at it.
// The tests in deploy check the alerts' rules.
func loseDeadLetter(c *testCase) {
	t, s := c.t, c.site
	tapedeck := func(command string) string {
		t.Helper()
		return output(t, "bin/tapedeck "+command+" --server "+s.cluster.Nodes[0].Address)
	}
	backlog := func(name string) *tapedeckv1.DeadLetterBacklog {
		// A failed request has no backlog, and the caller asks again.
		state, _ := s.admin.GetSubscription(t.Context(), &tapedeckv1.GetSubscriptionRequest{Subscription: name + "/work"})
		return state.GetDeadLetterBacklog()
	}
	awaitMetric := func(name, topic string, least float64) {
		t.Helper()
		c.eventually(patience, func() error {
			if got := s.letterMetric(t, name, topic); got < least {
				return fmt.Errorf("%s of %s is %v, want at least %v", name, topic, got, least)
			}
			return nil
		})
	}

	const waiting, dismissed, consumed = "letter-waits", "letter-dismissed", "letter-consumed"
	for _, name := range []string{consumed, dismissed, waiting} {
		tapedeck("topic create " + name + ".dead --retention 20s")
		if name == consumed {
			tapedeck("subscription create " + name + ".dead/triage --mode shared " +
				"--pubsub-name projects/p/subscriptions/triage")
		}
		jobs := newTopic(t, s, name)
		jobs.create(1)
		tapedeck("subscription create " + name + "/work --max-attempts 5 --dead-letter-topic " + name + ".dead")
		jobs.publishBacklog(good, 1, 1)
		tapedeck("subscription skip " + name + "/work 0/0")
		c.eventually(patience, func() error {
			if len(c.readLog(name+".dead")) == 0 {
				return fmt.Errorf("%s has no dead letter", name)
			}
			return nil
		})
		switch name {
		case consumed:
			tapedeck("sub " + name + ".dead/triage --max 1")
		case waiting:
			tapedeck("sub " + name + ".dead/look --create --max 1")
		case dismissed:
			tapedeck("dlq dismiss " + name + ".dead --all")
		}
	}

	awaitMetric("retention_used_ratio", waiting+".dead", 0.5)
	for _, name := range []string{consumed, dismissed} {
		if used := s.letterMetric(t, "retention_used_ratio", name+".dead"); used > 0 {
			t.Errorf("%s raises the alert's ratio to %v", name, used)
		}
	}
	awaitMetric("lost", waiting+".dead", 1)
	for _, command := range []string{"dlq list " + waiting + ".dead", "dlq redrive " + waiting + ".dead",
		"subscription get " + waiting + "/work"} {
		if out := tapedeck(command); !strings.Contains(out, "retention has deleted at most 1 waiting dead letter,") {
			t.Errorf("%s does not report the loss:\n%s", command, out)
		}
	}
	for _, name := range []string{consumed, dismissed} {
		c.eventually(patience, func() error {
			topic, err := s.admin.GetTopic(t.Context(), &tapedeckv1.GetTopicRequest{Topic: name + ".dead"})
			b := backlog(name)
			if err != nil || topic.GetPartitions()[0].GetLogStart() == 0 || b == nil || b.GetLost() > 0 {
				return fmt.Errorf("want the letter of %s deleted without a loss, got {%v} and {%v}", name, topic, b)
			}
			return nil
		})
	}
}

// letterMetric returns the highest value that a node reports for a dead-letter topic.
func (s *site) letterMetric(t *testing.T, name, topic string) (highest float64) {
	line := regexp.MustCompile(`(?m)^tapedeck_dead_letter_topic_` + name + `\{.*topic="` + topic + `".*\} (\S+)$`)
	text, _ := s.metrics(t.Context()) // as in Prometheus, a failed scrape has no series
	for _, match := range line.FindAllStringSubmatch(text, -1) {
		highest = max(highest, must(strconv.ParseFloat(match[1], 64))(t))
	}
	return highest
}
