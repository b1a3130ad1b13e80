//go:build integration

package handlertest

import (
	"fmt"
	"regexp"
	"sync"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// scrapeManySubscriptions has far more partitions than get series of their own. Every subscription has
// a backlog and no consumer, so each needs an alarm.
func scrapeManySubscriptions(c *testCase) {
	const topics, perTopic = 100, 100
	t, s := c.t, c.site
	var creating sync.WaitGroup
	for i := range topics {
		name := fmt.Sprint("orders-", i)
		must(s.admin.CreateTopic(t.Context(), &tapedeckv1.CreateTopicRequest{Name: name, Partitions: 1}))(t)
		creating.Go(func() {
			for j := range perTopic {
				request := &tapedeckv1.CreateSubscriptionRequest{Topic: name, Name: fmt.Sprint("service-", j)}
				if _, err := s.admin.CreateSubscription(t.Context(), request); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	creating.Wait()
	for i := range topics {
		orders := newTopic(t, s, fmt.Sprint("orders-", i))
		orders.addProducer(s.admin)
		orders.publishNext(1)
	}

	alarm := regexp.MustCompile(`(?m)^tapedeck_subscription_alarm\{cause="(\w+)".*subscription="([^"]+)"\} (\d)$`)
	c.eventually(time.Minute+2*patience, func() error {
		series, alarms, unknown := map[string]bool{}, 0, 0
		for _, n := range s.cluster.Nodes {
			began := time.Now()
			text, err := s.admin.Metrics(t.Context(), n.Address)
			if err != nil {
				return err
			}
			matches := alarm.FindAllStringSubmatch(text, -1)
			t.Logf("%s: %d bytes with %d subscriptions in %.1fs", n.ID, len(text), len(matches), time.Since(began).Seconds())
			for _, match := range matches {
				series[match[2]] = true
				if match[1] == "unknown" {
					unknown++
				} else if match[3] == "1" {
					alarms++
				}
			}
		}
		t.Logf("%d series, %d alarms, %d not diagnosed yet", len(series), alarms, unknown)
		if len(series) < topics*perTopic || alarms < topics*perTopic {
			time.Sleep(scrapeInterval)
			return fmt.Errorf("%d subscriptions have a series, and %d an alarm", len(series), alarms)
		}
		return nil
	})
}
