package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// What no repetition heals ends a subscriber, and nobody is told that it is tried again.
func TestADeletedSubscriptionEndsItsSubscriber(t *testing.T) {
	apptest.Run(t, apptest.Options{}, testADeletedSubscriptionEndsItsSubscriber)
}

func testADeletedSubscriptionEndsItsSubscriber(t *testing.T, cluster *apptest.Cluster) {
	c := cluster.Client()
	createTopic(t, c, "orders", 1, "mail")
	s, err := c.Subscribe(t.Context(), "orders/mail",
		client.WithTrouble(func(err error) { t.Error("told to be tried again:", err) }))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.DeleteSubscription(t.Context(), "orders/mail"); err != nil {
		t.Fatal(err)
	}
	err = s.Run(within(t, time.Minute), func(context.Context, *client.Message) error { return nil })
	var e *client.Error
	if !errors.As(err, &e) || e.Code != connect.CodeNotFound {
		t.Fatal(err)
	}
}
