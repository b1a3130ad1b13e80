package main

import (
	"context"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
)

// Another subscription fails. Its copies are gaps in this one, which Run must not fill.
func TestARedriveToAnotherSubscriptionHasNoEffect(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		_, err := b.c.CreateTopic(b.ctx, &tapedeckv1.CreateTopicRequest{Name: "dead"})
		b.must(err)
		_, err = b.c.CreateSubscription(b.ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "mail",
			MaxDeliveryAttempts: 1, DeadLetterTopic: "dead"})
		b.must(err)
		mail, err := b.c.Subscribe(b.ctx, "orders/mail")
		b.must(err)
		ctx, stop := context.WithCancel(b.ctx)
		defer stop()
		go func() {
			_ = mail.Run(ctx, func(_ context.Context, m *client.Message) error {
				m.Reject(errOutage)
				return nil
			})
		}()
		redrive := func(to string) {
			time.Sleep(time.Second)
			_, err := b.c.Redrive(b.ctx, client.RedriveRequest{Topic: "dead", To: to, Max: 2})
			b.must(err)
		}
		b.during(func() {
			b.publish(0, 2)
			redrive("")
			b.publish(0, 1) // its delivery shows the gap
			redrive("")
			time.Sleep(nextCheck) // the check of an idle partition shows the second gap
			b.want(0, []int{0, 1, 4})
			redrive("orders")
		})
		b.want(0, []int{0, 1, 4, 7, 8})
	})
}
