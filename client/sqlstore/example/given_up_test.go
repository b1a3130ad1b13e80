package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
)

// letterBench has a dead-letter topic.
func letterBench(t *testing.T) *bench {
	b := newBench(t, 1, &tapedeckv1.CreateSubscriptionRequest{})
	_, err := b.c.CreateTopic(b.ctx, &tapedeckv1.CreateTopicRequest{Name: "dead", Partitions: 1, Replicas: 1})
	b.must(err)
	_, err = b.c.UpdateSubscription(b.ctx, &tapedeckv1.UpdateSubscriptionRequest{Subscription: "orders/books",
		MaxDeliveryAttempts: new(uint32(5)), DeadLetterTopic: new("dead")})
	b.must(err)
	return b
}

// drain runs a worker that rejects an offset, until the broker has no lag and a condition holds, or Run ends.
func (b *bench) drain(rejected uint64, holds func() bool) error {
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	done := make(chan error, 1)
	go func() {
		done <- b.store.Run(ctx, b.c, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
			if m.Offset == rejected {
				m.Reject(errOutage)
			}
			return effect("a")(ctx, tx, m)
		})
	}()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(20 * time.Millisecond):
		}
		sub, err := b.c.GetSubscription(b.ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "orders/books"})
		b.must(err)
		if sub.GetLag() == 0 && holds() {
			stop()
		}
	}
}

func (b *bench) hasRow(part, next int) func() bool {
	return func() bool {
		const query = "SELECT 1 FROM tapedeck_cursor WHERE part = ? AND next_offset = ?"
		return b.db.QueryRowContext(b.ctx, query, part, next).Scan(new(int)) == nil
	}
}

func TestARestoreAfterADeadLetterLosesNothing(t *testing.T) {
	const givenUpMarker = -4
	b := letterBench(t)
	b.publish(0, 3)
	b.must(b.drain(2, b.hasRow(0, 2)))
	b.must(b.drain(2, b.hasRow(givenUpMarker, 1)))
	b.backUp()
	b.publish(0, 3)
	b.must(b.drain(2, b.hasRow(0, 6)))
	b.restore()
	b.publish(0, 1)
	b.must(b.drain(2, b.hasRow(0, 7)))
	b.want(0, []int{0, 1, 3, 4, 5, 6})
}

func TestARestoreAcrossADeadLetterSaysWhereToSeek(t *testing.T) {
	b := letterBench(t)
	b.publish(0, 1)
	b.must(b.drain(2, b.hasRow(0, 1)))
	b.backUp()
	b.publish(0, 3)
	b.must(b.drain(2, b.hasRow(0, 4)))
	b.restore()
	b.publish(0, 1)
	err := b.drain(2, b.hasRow(0, 5))
	if err == nil || !strings.Contains(err.Error(), "seek orders/books 0:1`") {
		t.Fatalf("got %v, want an error with the offsets", err)
	}
	b.seek(1)
	b.must(b.drain(2, b.hasRow(0, 5)))
	b.want(0, []int{0, 1, 3, 4})
}

func TestADiscardedMessageIsNotApplied(t *testing.T) {
	b := newBench(t, 1, &tapedeckv1.CreateSubscriptionRequest{})
	b.publish(0, 3)
	if err := b.upTo(b.c, 1); !errors.Is(err, errOutage) {
		t.Fatal(err)
	}
	_, err := b.c.SkipMessage(b.ctx, &tapedeckv1.SkipMessageRequest{Subscription: "orders/books",
		Partition: new(uint32(0)), Offset: new(uint64(1)), Discard: true})
	b.must(err)
	b.must(b.drain(9, b.hasRow(0, 3)))
	b.want(0, []int{0, 2})
}

func TestTheRowsOfAnotherClusterAreRefused(t *testing.T) {
	old, fresh := newBench(t, 1, &tapedeckv1.CreateSubscriptionRequest{}),
		newBench(t, 1, &tapedeckv1.CreateSubscriptionRequest{})
	old.publish(0, 3)
	old.must(old.drain(9, old.hasRow(0, 3)))
	fresh.publish(0, 2)
	var err error
	fresh.store, err = sqlstore.Open(fresh.ctx, fresh.c, old.db, sqlstore.Config{Subscription: "orders/books"})
	fresh.must(err)
	if err := fresh.drain(9, func() bool { return true }); !errors.Is(err, sqlstore.ErrReplaced) {
		t.Fatalf("got %v, want ErrReplaced", err)
	}
}
