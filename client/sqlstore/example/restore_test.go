package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client/sqlstore"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// simulateBench is newBench in virtual time.
func simulateBench(t *testing.T, partitions uint32, test func(*bench)) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, cluster *apptest.Cluster) {
		cluster.CreateTopic("orders", partitions, "books")
		b := &bench{t: t, ctx: cluster.Context(), c: cluster.Client()}
		var err error
		b.db, err = openBooks(b.ctx, filepath.Join(t.TempDir(), "books.db"))
		b.must(err)
		defer func() { _ = b.db.Close() }()
		b.db.SetMaxOpenConns(1) // a second connection would wait for SQLite's lock in real time
		b.exec(schema)
		b.store, err = sqlstore.Open(b.ctx, b.c, b.db, sqlstore.Config{Subscription: "orders/books",
			Blocked: func(err error) { b.blocked.Store(&err) },
			Skipped: func(_ uint32, from, to uint64) { b.skipped = append(b.skipped, [2]uint64{from, to}) }})
		b.must(err)
		b.producer, err = b.c.NewProducer(b.ctx, "orders")
		b.must(err)
		defer func() { _ = b.producer.Close(b.ctx) }()
		test(b)
	})
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// during runs two workers from a second before the steps until a second after them.
func (b *bench) during(steps func()) {
	ctx, stop := context.WithCancel(b.ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for range 2 {
		workers.Go(func() {
			if err := b.store.Run(ctx, b.c, effect("a")); err != nil {
				b.t.Error(err)
			}
		})
	}
	time.Sleep(time.Second)
	steps()
	time.Sleep(time.Second)
}

func (b *bench) backUp() {
	b.exec("CREATE TABLE old_effect AS SELECT * FROM effect", "CREATE TABLE old_cursor AS SELECT * FROM tapedeck_cursor")
}

func (b *bench) restore() {
	b.exec(`DELETE FROM effect; INSERT INTO effect SELECT * FROM old_effect;
		DELETE FROM tapedeck_cursor; INSERT INTO tapedeck_cursor SELECT * FROM old_cursor`)
}

// Partition 0 is idle after the restore. Partitions 1 and 2 had no message at the backup, and 3 and 4 did not exist.
func TestARestoredDatabaseGetsAllPartitionsBack(t *testing.T) {
	for _, isRunning := range []bool{false, true} {
		t.Run(fmt.Sprint("running=", isRunning), func(t *testing.T) {
			simulateBench(t, 3, func(b *bench) { testRestore(b, isRunning) })
		})
	}
}

func testRestore(b *bench, isRunning bool) {
	b.during(func() { b.publish(0, 5) })
	b.backUp()
	grow := &tapedeckv1.UpdateTopicRequest{Topic: "orders", Partitions: new(uint32(5)), Force: true}
	_, err := b.c.UpdateTopic(b.ctx, grow)
	b.must(err)
	time.Sleep(time.Second)
	b.must(b.producer.Close(b.ctx))
	b.producer, err = b.c.NewProducer(b.ctx, "orders")
	b.must(err)
	b.during(func() {
		for p := range uint32(5) {
			b.publish(p, 5)
		}
	})

	if !isRunning {
		b.restore()
	}
	b.during(func() {
		if isRunning {
			b.restore()
			defer time.Sleep(10 * time.Second)
		}
		b.publish(1, 1)
		b.publish(3, 1)
	})
	for p, count := range []int{10, 6, 5, 6, 5} {
		b.want(p, numbers(0, count, 1))
	}
	if len(b.skipped) > 0 {
		b.t.Errorf("reported as skipped: %v", b.skipped)
	}
}

func TestMessagesBeforeTheFirstRunAreReportedUnlessForgotten(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		skipToEnd := func() {
			b.publish(0, 3)
			_, err := b.c.Seek(b.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
				Target: &tapedeckv1.SeekRequest_Latest{}})
			b.must(err)
			b.during(func() { b.publish(0, 1) })
		}
		skipToEnd()
		tx, err := b.db.BeginTx(b.ctx, nil)
		b.must(err)
		b.must(errors.Join(b.store.Forget(b.ctx, tx), tx.Commit()))
		skipToEnd()
		b.want(0, []int{3, 7})
		if fmt.Sprint(b.skipped) != "[[0 3]]" {
			b.t.Errorf("reported as skipped: %v", b.skipped)
		}
	})
}

// Without a busy timeout, SQLite fails a statement that meets another, as PostgreSQL does with CREATE TABLE.
func TestInitOutlastsAnotherWorkersCreateTable(t *testing.T) {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "books.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	store, err := sqlstore.New(db, sqlstore.Config{Subscription: "orders/books", SubscriptionID: 1})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		other, err := db.BeginTx(context.Background(), nil)
		if err != nil {
			t.Fatal(err)
		}
		_, createErr := other.ExecContext(t.Context(), "CREATE TABLE tapedeck_cursor (next_offset BIGINT)")
		committed := make(chan error)
		time.AfterFunc(50*time.Millisecond, func() { committed <- other.Commit() })
		if err := errors.Join(createErr, store.Init(t.Context()), <-committed); err != nil {
			t.Error(err)
		}
	})
}
