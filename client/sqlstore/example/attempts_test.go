package main

import (
	"errors"
	"testing"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

func TestOnlyHandlerErrorsCountAttempts(t *testing.T) {
	b := newBench(t, 1, &tapedeckv1.CreateSubscriptionRequest{})
	b.publish(0, 1)
	if err := b.upTo(b.c, 0); !errors.Is(err, errOutage) {
		t.Fatalf("got %v, want the handler's error", err)
	}
	if err := b.db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := b.upTo(b.c, 0); err == nil || errors.Is(err, errOutage) {
		t.Fatalf("got %v, want the database's error", err)
	}
	s, err := b.c.GetSubscription(b.ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "orders/books"})
	if err != nil {
		t.Fatal(err)
	}
	if n := s.GetPartitions()[0].GetRedeliveries(); n != 1 {
		t.Fatalf("%d attempts were counted, want 1", n)
	}
}
