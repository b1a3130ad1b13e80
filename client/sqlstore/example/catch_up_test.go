package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
)

// nextCheck is long enough for Run to compare the rows with the cursors.
const nextCheck = 11 * time.Second

// runDuring is during with one worker, whose error it returns.
func (b *bench) runDuring(f sqlstore.Handler, steps func()) error {
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- b.store.Run(ctx, b.c, f) }()
	time.Sleep(time.Second)
	steps()
	time.Sleep(time.Second)
	stop()
	return <-done
}

func (b *bench) seek(offset uint64) {
	offsets := &tapedeckv1.SeekOffsets{Offsets: []*tapedeckv1.SeekOffset{{Offset: offset}}}
	_, err := b.c.Seek(b.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
		Target: &tapedeckv1.SeekRequest_Offsets{Offsets: offsets}})
	b.must(err)
}

func TestRestoreAfterARepeatedMessage(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		b.must(b.runDuring(effect("a"), func() {
			b.backUp()
			b.publish(0, 3)
			time.Sleep(time.Second)
			b.seek(2)
			time.Sleep(time.Second)
			b.restore()
			b.seek(0)
			time.Sleep(time.Second)
			b.want(0, numbers(0, 3, 1))
		}))
	})
}

func TestAPassedMessageThatFailsBlocksOnlyItsPartition(t *testing.T) {
	poisoned := func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Partition == 0 && m.Offset == 1 {
			return errOutage
		}
		return effect("a")(ctx, tx, m)
	}
	simulateBench(t, 2, func(b *bench) {
		if err := b.runDuring(poisoned, func() { b.publish(0, 2) }); !errors.Is(err, errOutage) {
			b.t.Fatalf("got %v, want the handler's error", err)
		}
		b.seek(2)
		b.must(b.runDuring(poisoned, func() {
			if b.blocked.Swap(nil) == nil {
				b.t.Error("the idle partition was not reported")
			}
			b.publish(0, 1)
			time.Sleep(time.Second)
			b.publish(1, 2)
			time.Sleep(time.Second)
			b.want(0, []int{0})
			b.want(1, []int{0, 1})

			report := b.blocked.Load()
			if report == nil || !errors.Is(*report, errOutage) {
				b.t.Fatal("the delivery did not report the handler's error")
			}
			_, statement, _ := strings.Cut((*report).Error(), "run: ")
			b.exec(statement)
			time.Sleep(nextCheck)
		}))
		b.want(0, []int{0, 2})
	})
}

// The backup is from before the first Run. First a delivery finds that out, and then the periodic check.
func TestRowsVanishWhileRunning(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		b.backUp()
		b.during(func() {
			b.publish(0, 5)
			time.Sleep(time.Second)
			b.restore()
			b.publish(0, 1)
			time.Sleep(time.Second)
			b.want(0, numbers(0, 6, 1))
			b.restore()
			time.Sleep(nextCheck)
		})
		b.want(0, numbers(0, 6, 1))
	})
}

func TestRowsVanishAfterALaterStart(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		b.backUp()
		b.publish(0, 4)
		b.seek(2)
		err := b.runDuring(effect("a"), func() {
			b.restore()
			time.Sleep(nextCheck)
		})
		if err == nil || !strings.Contains(err.Error(), "call Forget") {
			b.t.Fatalf("got %v, want an error that says how to go on", err)
		}
		b.want(0, nil)

		// A restarted worker begins at the cursors. The guide's steps for a replay still work.
		b.during(func() {})
		tx, err := b.db.BeginTx(b.ctx, nil)
		b.must(err)
		b.must(errors.Join(b.store.Forget(b.ctx, tx), tx.Commit()))
		b.seek(2)
		b.during(func() {})
		b.want(0, []int{2, 3})
	})
}

type sqlStateError string

func (e sqlStateError) Error() string    { return "SQLSTATE " + string(e) }
func (e sqlStateError) SQLState() string { return string(e) }

func TestOnlyConflictsAreRetried(t *testing.T) {
	w := newWorld(t, "conflicts", 1)
	defer w.close()
	for partition, state := range []sqlStateError{"40001", "40P01", "23505"} {
		calls := 0
		_, err := w.store.Apply(t.Context(), message(uint32(partition), 0, 1),
			func(context.Context, *sql.Tx, *client.Message) error {
				calls++
				if calls == 1 {
					return fmt.Errorf("insert: %w", state)
				}
				return nil
			})
		if isRetried := err == nil; isRetried != (state != "23505") {
			t.Errorf("%v: %d calls: %v", state, calls, err)
		}
	}
}

func TestShutdownEndsTheCatchUp(t *testing.T) {
	simulateBench(t, 2, func(b *bench) {
		b.during(func() {
			b.backUp()
			b.publish(0, 20)
		})
		b.restore()
		b.publish(1, 2)
		slow := func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
			time.Sleep(time.Second)
			return effect("a")(ctx, tx, m)
		}
		done := make(chan error)
		go func() { done <- b.store.Run(b.ctx, b.c, slow) }()
		time.Sleep(6500 * time.Millisecond)
		b.must(b.c.Shutdown(b.ctx))
		b.must(<-done)
		b.want(0, numbers(0, 4, 1))
		b.want(1, []int{0, 1})
	})
}
