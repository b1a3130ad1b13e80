//go:build integration

package kafkaclients

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/internal/testkit/harness"
	"github.com/tapedeck/tapedeck/internal/testkit/kafkatest"
)

const deadLetterKey = "errors.deadletterqueue.topic.name"

// acknowledgeWithFranz starts a consumer of the group "workers" that gives each job the outcome that it is told.
func (c *cluster) acknowledgeWithFranz(outcome func(job int) kgo.AckStatus) {
	consumer, ctx := c.franz(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs")), c.t.Context()
	go func() {
		for ctx.Err() == nil {
			for _, r := range consumer.PollFetches(ctx).Records() {
				r.Ack(outcome(must(strconv.Atoi(string(r.Value)))))
			}
		}
	}()
}

func (c *cluster) setDeadLetterTopic() {
	c.createTopic("jobs.dead", 1)
	must(kafkatest.ConfigureGroup("workers", deadLetterKey, "jobs.dead").RequestWith(c.context(), c.franz()))
}

// finishedJobs waits until no job is left, and describes the group's subscription.
func (c *cluster) finishedJobs(partitions int) *tapedeckv1.GetSubscriptionResponse {
	c.awaitNoShareLag(c.context(), partitions)
	return must(c.Nodes[0].Client.GetSubscription(c.context(),
		&tapedeckv1.GetSubscriptionRequest{Subscription: "jobs/workers"}))
}

// outlastOutage has two consumers release every job for a time. It returns the number of accepted jobs.
func (c *cluster) outlastOutage(jobs int, outage time.Duration) (int, *tapedeckv1.GetSubscriptionResponse) {
	var isDown atomic.Bool
	var accepted valueLog
	var releases atomic.Int64
	isDown.Store(true)
	for range 2 {
		c.acknowledgeWithFranz(func(job int) kgo.AckStatus {
			if isDown.Load() {
				releases.Add(1)
				return kgo.AckRelease
			}
			accepted.add(fmt.Sprint(job))
			return kgo.AckAccept
		})
	}
	c.awaitShareMembers(2)
	c.produceJobs(jobs, 3, jobs)
	harness.Sleep(c.context(), outage)
	isDown.Store(false)
	began := time.Now()
	s := c.finishedJobs(3)
	c.t.Logf("%d releases; finished %.1f s after the outage, with %d dead letters and %d dropped", releases.Load(),
		time.Since(began).Seconds(), s.GetDeadLetters(), s.GetDiscarded())
	return len(slices.Compact(slices.Sorted(slices.Values(accepted.values())))), s
}

func TestIntegrationShareRetries(t *testing.T) {
	t.Parallel()
	t.Run("a default group drops nothing in an outage", func(t *testing.T) {
		c := start(t, false)
		c.createJobs(3)
		if accepted, s := c.outlastOutage(20, 3*time.Second); accepted != 20 || s.GetDiscarded() != 0 {
			t.Errorf("%d of 20 jobs were accepted, and %d dropped", accepted, s.GetDiscarded())
		}
	})
	t.Run("an outage makes at most ten dead letters", func(t *testing.T) {
		c := start(t, false)
		c.createJobs(3)
		c.setDeadLetterTopic()
		accepted, s := c.outlastOutage(100, 10*time.Second)
		if letters := int(s.GetDeadLetters()); letters > 10 || accepted+letters != 100 {
			t.Errorf("%d of 100 jobs were accepted, and %d are dead letters", accepted, letters)
		}
	})
	t.Run("bad jobs become dead letters", badJobsBecomeDeadLetters)
	t.Run("a deleted dead-letter topic is named", deletedDeadLetterTopicIsNamed)
}

func badJobsBecomeDeadLetters(t *testing.T) {
	c := start(t, false)
	c.createJobs(3)
	c.setDeadLetterTopic()
	c.produceJobs(1000, 3, 1000)
	for range 2 {
		c.acknowledgeWithFranz(func(job int) kgo.AckStatus {
			if job%50 == 25 {
				return kgo.AckRelease
			}
			return kgo.AckAccept
		})
	}
	s := c.finishedJobs(3)
	state := s.GetBreaker().GetState()
	if s.GetDeadLetters() != 20 || state != tapedeckv1.BreakerState_BREAKER_STATE_CLOSED {
		t.Errorf("20 bad jobs made %d dead letters, and the breaker is %v", s.GetDeadLetters(), state)
	}
}

func deletedDeadLetterTopicIsNamed(t *testing.T) {
	c := start(t, false)
	c.createJobs(1)
	c.setDeadLetterTopic()
	check(t, c.CLI().RunAll(c.context(), "topic delete jobs.dead --force"))
	c.acknowledgeWithFranz(func(int) kgo.AckStatus { return kgo.AckAccept })

	const cause = `"jobs.dead" of group "workers" does not exist`
	c.eventually(c.context(), func() error {
		output, err := c.CLI().Run(c.context(), "group get workers", "")
		if said := fmt.Sprint(output, err); !strings.Contains(said, cause) {
			return fmt.Errorf("group get says %s", said)
		}
		return nil
	})
	isLogged := func(n *harness.Node) bool { return bytes.Contains(n.Process().Said(), []byte(`jobs.dead\" of group`)) }
	if !slices.ContainsFunc(c.Nodes, isLogged) {
		t.Error("no node's log names the topic")
	}
}
