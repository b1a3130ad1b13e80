package main

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// rejecting is a handler that rejects the message at an offset.
func (f *fixture) rejecting(offset uint64) sqlstore.Handler {
	return func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == offset {
			m.Reject(errOutage)
		}
		return f.record(ctx, tx, m)
	}
}

// drain runs a worker until the broker has no lag.
func (f *fixture) drain(h sqlstore.Handler) {
	f.t.Helper()
	defer f.work(sqlstore.Config{}, h)()
	f.awaitAcked()
}

// restoreFirst leaves the database as it was after the message at offset 0.
func (f *fixture) restoreFirst(isKeyOrdered bool) {
	f.t.Helper()
	f.exec("DELETE FROM done WHERE n > 0", "UPDATE tapedeck_cursor SET next_offset = 1 WHERE part = 0")
	if isKeyOrdered {
		f.exec("DELETE FROM tapedeck_cursor_applied")
	}
}

func (f *fixture) redrive() {
	f.t.Helper()
	_, err := f.c.Redrive(f.ctx, client.RedriveRequest{Topic: "dead"})
	f.must(err)
}

// The handler would now accept the dead letter's original. Only its copy may be applied.
func testRestoreLeavesOutADeadLetter(f *fixture, isKeyOrdered bool) {
	f.backlog(isKeyOrdered, withDeadLetters(5))
	f.drain(f.rejecting(2))
	f.restoreFirst(isKeyOrdered)
	f.redrive()
	f.drain(f.record)
	f.want("effects", f.effects(), "0", "1", "3", "4", "2")
}

// A stuck key keeps the cursor below the dead letter.
func testSeekRepeatsNoRedrive(f *fixture) {
	f.subscribe(1, true, withDeadLetters(1000))
	f.createEffects()
	f.publishNumbers(0, 3, 3)
	stuck := func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == 0 {
			m.Nack(time.Minute)
		}
		return f.rejecting(1)(ctx, tx, m)
	}
	stop := f.work(sqlstore.Config{}, stuck)
	f.await("the dead letter", func() bool { return len(f.payloads("dead")) == 1 && f.count("done") == 1 })
	f.redrive()
	f.await("the next check", func() bool { return f.count("tapedeck_cursor_applied") == 3 })
	stop()
	_, err := f.c.Seek(f.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
		Target: &tapedeckv1.SeekRequest_Earliest{}})
	f.must(err)
	f.drain(f.record)
	f.want("effects", f.column("SELECT n FROM done ORDER BY n"), "0", "1", "2")
}

func inBothModes(t *testing.T, test func(f *fixture, isKeyOrdered bool)) {
	t.Helper()
	for _, mode := range []string{"ordered", "keyOrdered"} {
		t.Run(mode, func(t *testing.T) {
			simulate(t, apptest.Options{Nodes: 1}, func(f *fixture, _ *apptest.Cluster) { test(f, mode == "keyOrdered") })
		})
	}
}

func TestLaterMessagesWaitForABlockedOne(t *testing.T) {
	inBothModes(t, func(f *fixture, isKeyOrdered bool) {
		f.backlog(isKeyOrdered, withDeadLetters(2))
		f.drain(f.record)
		f.restoreFirst(isKeyOrdered)
		f.publishNumbers(0, 2, 1)
		var isFixed atomic.Bool
		stop := f.work(sqlstore.Config{Blocked: func(error) {}},
			func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
				if m.Offset == 2 && !isFixed.Load() {
					return errOutage
				}
				return f.record(ctx, tx, m)
			})
		time.Sleep(2 * time.Minute)
		isFixed.Store(true)
		f.awaitAcked()
		stop()
		f.want("effects", f.effects(), "0", "1", "2", "3", "4", "0", "1")
		f.want("dead letters", f.payloads("dead"))
	})
}

func TestADiscardedMessageIsNotApplied(t *testing.T) {
	inBothModes(t, func(f *fixture, isKeyOrdered bool) {
		f.backlog(isKeyOrdered, &tapedeckv1.CreateSubscriptionRequest{})
		stop := f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
			if m.Offset == 1 {
				m.Nack(time.Minute)
			}
			return f.record(ctx, tx, m)
		})
		time.Sleep(time.Second)
		stop()
		_, err := f.c.SkipMessage(f.ctx, &tapedeckv1.SkipMessageRequest{Subscription: "orders/books",
			Partition: new(uint32(0)), Offset: new(uint64(1)), Discard: true})
		f.must(err)
		f.drain(f.record)
		f.restoreFirst(isKeyOrdered)
		f.publishNumbers(0, 1, 1)
		f.drain(f.record)
		f.want("effects", f.effects(), "0", "2", "3", "4", "0")
	})
}

// A table of release 0.7.0 has no marker, and the broker's list lacks the dead letters of that time.
func TestATableWithoutTheMarkerFollowsTheBrokerOnce(t *testing.T) {
	simulate(t, apptest.Options{Nodes: 1}, func(f *fixture, _ *apptest.Cluster) {
		f.backlog(false, withDeadLetters(5))
		f.drain(f.record)
		f.exec("DELETE FROM tapedeck_cursor WHERE part = -4")
		for _, want := range [][]string{{"0"}, {"0", "1", "2", "3", "4"}} {
			f.restoreFirst(false)
			stop := f.work(sqlstore.Config{}, f.record)
			time.Sleep(nextCheck)
			stop()
			f.want("effects", f.effects(), want...)
		}
	})
}

func TestARecreatedSubscriptionIsRefusedAtOnce(t *testing.T) {
	inBothModes(t, func(f *fixture, isKeyOrdered bool) {
		r := &tapedeckv1.CreateSubscriptionRequest{}
		f.backlog(isKeyOrdered, r)
		f.drain(f.record)
		f.must(f.c.DeleteSubscription(f.ctx, "orders/books"))
		_, err := f.c.CreateSubscription(f.ctx, r)
		f.must(err)
		ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
		defer cancel()
		if err := f.openStore(sqlstore.Config{}).Run(ctx, f.c, f.record); !errors.Is(err, sqlstore.ErrReplaced) {
			f.t.Errorf("got %v, want ErrReplaced", err)
		}
	})
}

func TestTheRowsOfAnotherClusterAreRefused(t *testing.T) {
	old, fresh := newFixture(t, sqliteEngine), newFixture(t, sqliteEngine)
	old.backlog(false, &tapedeckv1.CreateSubscriptionRequest{})
	old.drain(old.record)
	fresh.backlog(false, &tapedeckv1.CreateSubscriptionRequest{})
	fresh.db = old.db
	err := fresh.openStore(sqlstore.Config{}).Run(fresh.ctx, fresh.c, fresh.record)
	if !errors.Is(err, sqlstore.ErrReplaced) {
		t.Fatalf("got %v, want ErrReplaced", err)
	}
}
