package apptest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/internal/testrun"
)

// publishOnce makes a function count as working. It needs the topic t.
func publishOnce(ctx context.Context, cfg client.Config) {
	if p, err := newClient(cfg).NewProducer(ctx, "t"); err == nil {
		_, _ = p.Publish(ctx, &client.Message{})
		_ = p.Close(ctx)
	}
}

// runSlowService publishes for a while to a consumer that needs 25 seconds for each start.
func runSlowService(c *Cluster, messages int) {
	c.CreateTopic("t", 1, "s")
	c.Go(func(ctx context.Context, cl *client.Client) error {
		if !sleep(ctx, 25*time.Second) {
			if c.ctx.Err() == nil {
				c.t.Errorf("the service was killed during its start")
			}
			return nil
		}
		s, err := cl.Subscribe(ctx, "t/s")
		if err != nil {
			return err
		}
		return s.Run(ctx, func(context.Context, *client.Message) error { return nil })
	})
	c.StartFaults(AppCrash, ConnectionReset)
	for i := range messages {
		c.Publish("t", "", fmt.Sprint(i))
		time.Sleep(time.Second)
	}
	c.Heal()
	c.AwaitAcked("t/s")
}

func TestFaultsWaitForASlowService(t *testing.T) {
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		runSlowService(c, 80)
		if faults := c.log.faults(); faults[0].at < 25*time.Second || c.kills.Load() < 2 {
			t.Errorf("the faults are:\n%s", formatEvents(faults, printedEvents))
		}
	})
}

func TestRunWithoutTrafficUnderFaultsIsUndecided(t *testing.T) {
	testrun.RunFailing(t, func() {
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) { runSlowService(c, 10) })
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) { c.StartFaults() })
		Run(t, Options{Nodes: 1}, func(_ *testing.T, c *Cluster) {
			c.CreateTopic("t", 1)
			c.Publish("t", "", "before the faults")
			c.StartFaults(ConnectionReset)
			time.Sleep(10 * time.Second)
			c.Heal()
			c.Publish("t", "", "after them")
		})
	}, "tested nothing: no fault met the messages of client1, which handled its first at 2",
		"tested nothing: no client has published", "tested nothing: no fault met a message")
}

func TestDefaultPubsubSubscriptionIsChecked(t *testing.T) {
	const topic, subscription = "projects/shop/topics/orders", "projects/shop/subscriptions/mail"
	c := replayFaults(t, "", Options{Nodes: 1, Pubsub: true}, func(c *Cluster) {
		check := func(_ any, err error) {
			if err != nil {
				c.t.Fatal(err)
			}
		}
		conn, err := DialPubsub(c.ctx, c.ClientConfig())
		check(nil, err)
		publisher, subscriber := pubsubpb.NewPublisherClient(conn), pubsubpb.NewSubscriberClient(conn)
		check(publisher.CreateTopic(c.ctx, &pubsubpb.Topic{Name: topic}))
		check(subscriber.CreateSubscription(c.ctx, &pubsubpb.Subscription{Name: subscription, Topic: topic}))
		c.Publish("shop.orders", "", "lamp")
		pull := func() []string {
			pulled, err := subscriber.Pull(c.ctx, &pubsubpb.PullRequest{Subscription: subscription, MaxMessages: 1})
			check(nil, err)
			return []string{pulled.GetReceivedMessages()[0].GetAckId()}
		}
		// The message comes back before the subscription's own deadline.
		check(subscriber.ModifyAckDeadline(c.ctx,
			&pubsubpb.ModifyAckDeadlineRequest{Subscription: subscription, AckIds: pull(), AckDeadlineSeconds: 1}))
		time.Sleep(2 * time.Second)
		check(subscriber.Acknowledge(c.ctx, &pubsubpb.AcknowledgeRequest{Subscription: subscription, AckIds: pull()}))
		c.Explain(topic, "", "lamp")
	})
	if len(c.notChecked) > 0 {
		t.Errorf("not checked: %q", c.notChecked)
	}
	if story := c.tell(c.explained[0]); !strings.Contains(story, "acked by client1") ||
		!strings.Contains(story, "got it 2 times") {
		t.Errorf("got the %s", story)
	}
}

func TestFaultThatDelaysOnlyAnAckCounts(t *testing.T) {
	for _, fault := range []string{`"client partition" for=7s target=client1`, `"frozen node" for=7s target=n1`} {
		t.Run("", func(t *testing.T) {
			c := replayFaults(t, "fault "+fault, Options{Nodes: 1}, func(c *Cluster) {
				c.allowsNoFaults = false
				c.CreateTopic("t", 1, "s")
				delivered := make(chan struct{}, 10)
				consume(c, "t/s", func(ctx context.Context, _ *client.Message) error {
					delivered <- struct{}{}
					sleep(ctx, time.Second)
					return nil
				})
				c.Publish("t", "", "lamp")
				<-delivered
				c.StartFaults()
				time.Sleep(6 * time.Second)
				c.Heal() // the ack arrives only now
				c.AwaitAcked("t/s")
			})
			if v := measureCoverage(c.history.exchanges, c.faultPeriods, nil); v.Delivered != 1 || v.Redelivered != 0 {
				t.Errorf("the traffic is %v", v.Coverage)
			}
		})
	}
}

func TestAKillTestsOnlyTheServicesThatShareItsMessages(t *testing.T) {
	c := replayFaults(t, "", Options{Nodes: 1}, func(c *Cluster) {
		c.CreateTopic("t", 2, "a", "b")
		for _, subscription := range []string{"t/a", "t/a", "t/b"} {
			consume(c, subscription, func(context.Context, *client.Message) error { return nil })
		}
		for i := range 40 {
			if i == 20 {
				killApp(c)
			}
			c.Publish("t", fmt.Sprint(i), "lamp")
			time.Sleep(time.Second / 4)
		}
	})
	hosts := c.appHosts()
	v := measureCoverage(c.history.exchanges, c.faultPeriods, hosts)
	if !v.hasMetFault(hosts[1]) || v.hasMetFault(hosts[2]) {
		t.Errorf("tested: the other member of t/a: %t, the member of t/b: %t", v.hasMetFault(hosts[1]),
			v.hasMetFault(hosts[2]))
	}
}
