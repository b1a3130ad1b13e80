package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

func TestStatusListsIdleSubscriptionsAndDeadLetters(t *testing.T) {
	t.Parallel()
	s := shell{t, livetest.Start(t, 1).Addresses()[0]}
	s.ok("", "topic create jobs --replicas 1")
	s.ok("", "topic create jobs.dead --replicas 1")
	s.await("cluster status", "no alarms")

	// Only on a dead-letter topic is a subscription with this name the record of earlier redrives.
	s.ok("", "subscription create jobs/redrive --stuck-after 1s --max-attempts 5 --dead-letter-topic jobs.dead")
	s.ok("", "subscription create jobs.dead/redrive --stuck-after 1s")
	s.ok("a\nb\n", "pub jobs")
	s.ok("", "subscription skip jobs/redrive 0/0")
	s.await("subscription get jobs.dead/redrive", "It only records")
	out := s.await("cluster status", "subscription jobs/redrive: ",
		"DEAD LETTERS WAITING  topic jobs.dead: It holds at most 1 dead letter")
	if strings.Contains(out, "no alarms") || strings.Contains(out, "jobs.dead/redrive") {
		t.Errorf("the status is:\n%s", out)
	}
	s.ok("", "cluster status --json", `"total":2`, `"deadLetterTopic":"jobs.dead"`, `"nodes"`)
}

// BenchmarkAlarms checks three nodes whose subscriptions each have a backlog in one of four partitions.
func BenchmarkAlarms(b *testing.B) {
	check := func(_ any, err error) {
		if err != nil {
			b.Error(err)
		}
	}
	c, err := client.New(client.Config{Addresses: livetest.Start(b, 3).Addresses()})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	check(c.CreateTopic(b.Context(), &tapedeckv1.CreateTopicRequest{Name: "t", Partitions: 4}))
	producer, err := c.NewProducer(b.Context(), "t")
	if err != nil {
		b.Fatal(err)
	}
	check(producer.Publish(b.Context(), &client.Message{}))

	created := 0
	for _, subscriptions := range []int{10, 1010} { // more than one page of the list
		for created < subscriptions {
			var creating sync.WaitGroup
			for range 10 {
				req := &tapedeckv1.CreateSubscriptionRequest{Topic: "t", Name: fmt.Sprint("s", created)}
				creating.Go(func() { check(c.CreateSubscription(b.Context(), req)) })
				created++
			}
			creating.Wait()
		}
		b.Run(fmt.Sprint(subscriptions), func(b *testing.B) {
			for b.Loop() {
				view, err := c.CheckCluster(b.Context(), tapedeckv1.AlarmScope_ALARM_SCOPE_ALL)
				if unchecked := view.GetAlarmReport().GetUnchecked(); err != nil || len(unchecked) > 0 {
					b.Fatal(err, unchecked)
				}
			}
		})
	}
}
