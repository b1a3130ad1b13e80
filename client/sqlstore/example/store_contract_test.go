package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestStoreOnSQLite(t *testing.T) { runContract(t, sqliteEngine, storeContract()) }

func storeContract() (tests []contractTest) {
	for _, test := range []struct {
		name string
		run  func(f *fixture, isKeyOrdered bool)
	}{
		{"NackRollsBack", testNackRollsBack},
		{"RejectRollsBack", testRejectRollsBack},
		{"RestoreLeavesOutADeadLetter", testRestoreLeavesOutADeadLetter},
		{"AckWaitsForTheCommit", testAckWaitsForTheCommit},
		{"FailedCommitUsesAttempts", testFailedCommitUsesAttempts},
		{"LockedPartitionWaitsAlone", testLockedPartitionWaitsAlone},
		{"FrozenTransactionUsesNoAttempt", testFrozenTransactionUsesNoAttempt},
		{"SlowHandlerCommits", testSlowHandlerCommits},
		{"BatchesAreBoundedInTime", testBatchesAreBoundedInTime},
		{"WorkersThatFailAndConflict", testWorkersThatFailAndConflict},
		{"SettingsStayInTheTransaction", testSettingsStayInTheTransaction},
	} {
		tests = append(tests,
			contractTest{test.name + "/ordered", func(f *fixture) { test.run(f, false) }},
			contractTest{test.name + "/keyOrdered", func(f *fixture) { test.run(f, true) }})
	}
	return append(tests, contractTest{"SuccessorOfAFrozenWorker", testSuccessorOfAFrozenWorker},
		contractTest{"SeekRepeatsNoRedrive", testSeekRepeatsNoRedrive},
		contractTest{"IgnoredErrorFailsTheMessage", testIgnoredErrorFailsTheMessage})
}

// publishNumbers publishes the numbers below count to a partition. Their keys are the remainders by keys.
func (f *fixture) publishNumbers(partition uint32, count, keys int) {
	f.t.Helper()
	p, err := f.c.NewProducer(f.ctx, "orders")
	f.must(err)
	for n := range count {
		m := &client.Message{Key: fmt.Append(nil, partition, "-", n%keys), Payload: fmt.Append(nil, n)}
		f.must(p.PublishTo(f.ctx, partition, m, nil))
	}
	f.must(p.Close(f.ctx))
}

func (f *fixture) createEffects() {
	f.t.Helper()
	id := map[string]string{"sqlite": "INTEGER", "mysql": "BIGINT AUTO_INCREMENT", "pgx": "BIGSERIAL",
		"postgres": "BIGSERIAL"}[f.driver]
	f.exec("CREATE TABLE done (id " + id + " PRIMARY KEY, part INTEGER, name VARCHAR(20), n INTEGER)")
}

// record is a handler that inserts a message's number.
func (f *fixture) record(ctx context.Context, tx *sql.Tx, m *client.Message) error {
	n, _ := strconv.Atoi(string(m.Payload))
	_, err := tx.ExecContext(ctx, f.bind("INSERT INTO done (part, name, n) VALUES (?, ?, ?)"),
		int(m.Partition), string(m.Key), n)
	return err
}

func (f *fixture) effects() []string { return f.column("SELECT n FROM done ORDER BY id") }

func (f *fixture) openStore(cfg sqlstore.Config) *sqlstore.Store {
	f.t.Helper()
	cfg.Subscription = "orders/books"
	store, err := sqlstore.Open(f.ctx, f.c, f.db, cfg)
	f.must(err)
	return store
}

// work starts a worker. An error that ends it fails the test.
func (f *fixture) work(cfg sqlstore.Config, h sqlstore.Handler, opts ...client.SubscriberOption) (stop func()) {
	f.t.Helper()
	store := f.openStore(cfg)
	return f.background(func(ctx context.Context) {
		if err := store.Run(ctx, f.c, h, opts...); err != nil {
			f.t.Errorf("Run: %v", err)
		}
	})
}

func withDeadLetters(attempts uint32) *tapedeckv1.CreateSubscriptionRequest {
	return &tapedeckv1.CreateSubscriptionRequest{MaxDeliveryAttempts: attempts, DeadLetterTopic: "dead"}
}

// backlog creates the subscription, with five messages of one key, and the table of effects.
func (f *fixture) backlog(isKeyOrdered bool, r *tapedeckv1.CreateSubscriptionRequest) {
	f.t.Helper()
	f.subscribe(1, isKeyOrdered, r)
	f.createEffects()
	f.publishNumbers(0, 5, 1)
}

func testNackRollsBack(f *fixture, isKeyOrdered bool) {
	f.backlog(isKeyOrdered, &tapedeckv1.CreateSubscriptionRequest{})
	const delay = 300 * time.Millisecond
	var nackedAt time.Time
	f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		switch {
		case m.Offset == 2 && m.Attempt == 1:
			nackedAt = time.Now()
			m.Nack(delay)
			_, err := tx.ExecContext(ctx, "INSERT INTO done (n) VALUES (-1)")
			return err
		case m.Offset == 2 && time.Since(nackedAt) < delay:
			f.t.Error("the message came again before its delay")
		case m.Offset != 2 && m.Attempt != 1:
			f.t.Errorf("offset %d has used an attempt", m.Offset)
		}
		return f.record(ctx, tx, m)
	})
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "2", "3", "4")
}

func testRejectRollsBack(f *fixture, isKeyOrdered bool) {
	f.backlog(isKeyOrdered, withDeadLetters(5))
	f.drain(f.rejecting(2))
	f.want("effects", f.effects(), "0", "1", "3", "4")
	f.want("dead letters", f.payloads("dead"), "2")
}

func testAckWaitsForTheCommit(f *fixture, isKeyOrdered bool) {
	f.backlog(isKeyOrdered, withDeadLetters(5))
	f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		m.Ack()
		if m.AckAndWait(ctx) == nil {
			f.t.Error("AckAndWait succeeded before the commit")
		}
		if m.Offset == 2 && m.Attempt == 1 {
			return errOutage
		}
		return f.record(ctx, tx, m)
	}, client.WithContinueOnError(nil))
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "2", "3", "4")
}

func testFailedCommitUsesAttempts(f *fixture, isKeyOrdered bool) {
	if f.driver == "mysql" {
		f.t.Skip("it has no deferred constraints")
	}
	f.backlog(isKeyOrdered, withDeadLetters(3))
	f.exec("CREATE TABLE parent (id INTEGER PRIMARY KEY)",
		"CREATE TABLE child (id INTEGER REFERENCES parent DEFERRABLE INITIALLY DEFERRED)")
	var reported errorLog
	f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == 2 {
			_, err := tx.ExecContext(ctx, "INSERT INTO child VALUES (1)")
			return err
		}
		if m.Attempt != 1 {
			f.t.Errorf("offset %d has used an attempt", m.Offset)
		}
		return f.record(ctx, tx, m)
	}, client.WithContinueOnError(reported.add))
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "3", "4")
	f.want("dead letters", f.payloads("dead"), "2")
	if len(reported.all()) != 3 || !reported.has("commit") {
		f.t.Errorf("got %v, want three failed commits", reported.all())
	}
}

// The handler ignores an error after which the database has no transaction left.
func testIgnoredErrorFailsTheMessage(f *fixture) {
	f.backlog(false, withDeadLetters(2))
	statement := "ROLLBACK" // as InnoDB does at a deadlock
	if f.isPostgres() {
		statement = "SELECT 1 / 0"
	}
	f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == 4 {
			_, _ = tx.ExecContext(ctx, statement)
			return nil
		}
		return f.record(ctx, tx, m)
	}, client.WithContinueOnError(nil))
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "2", "3")
	f.want("dead letters", f.payloads("dead"), "4")
}

func (f *fixture) needsServer() {
	if f.driver == "sqlite" {
		f.t.Skip("it has one writer, and no server that could end a transaction")
	}
}

// Each partition has more messages than the subscriber's buffer.
func testLockedPartitionWaitsAlone(f *fixture, isKeyOrdered bool) {
	f.needsServer()
	f.subscribe(2, isKeyOrdered, withDeadLetters(2))
	f.createEffects()
	f.work(sqlstore.Config{}, f.record, client.WithBuffer(200))
	f.await("the first rows", func() bool { return f.count("tapedeck_cursor WHERE part >= 0") == 2 })
	frozen := f.begin()
	lock := "UPDATE tapedeck_cursor SET next_offset = 1 WHERE subscription = 'orders/books' AND part = 0"
	if isKeyOrdered {
		lock = "INSERT INTO tapedeck_cursor_applied VALUES ('orders/books', 0, 0)"
	}
	_, err := frozen.ExecContext(f.ctx, lock)
	f.must(err)
	f.publishNumbers(0, 500, 50)
	f.await("a delivery", func() bool { return f.subscription().GetPartitions()[0].GetLeased() > 0 })
	f.publishNumbers(1, 500, 50)
	f.await("the other partition", func() bool { return f.count("done WHERE part = 1") == 500 })
	f.must(frozen.Rollback())
	f.awaitAcked()
	if n := f.count("done"); n != 1000 {
		f.t.Errorf("%d effects, want 1000", n)
	}
	if n := f.subscription().GetPartitions()[0].GetRedeliveries(); n != 0 {
		f.t.Errorf("the wait has used %d attempts", n)
	}
}

func testSuccessorOfAFrozenWorker(f *fixture) {
	f.needsServer()
	f.backlog(false, &tapedeckv1.CreateSubscriptionRequest{})
	store := f.openStore(sqlstore.Config{IdleTimeout: 2 * time.Second})
	f.exec(fmt.Sprintf("INSERT INTO tapedeck_cursor VALUES ('orders/books', 0, %d, 0, 0)",
		f.subscription().GetSubscriptionId()))
	isFrozen, thaw := make(chan struct{}), make(chan struct{})
	freeze := sync.OnceFunc(func() { close(isFrozen) })
	stop := f.background(func(ctx context.Context) {
		_, err := store.Apply(ctx, message(0, 0, 1), func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
			err := f.record(ctx, tx, m)
			freeze()
			select {
			case <-thaw:
			case <-ctx.Done():
			}
			return err
		})
		if err != nil && !errors.Is(err, sqlstore.ErrFenced) {
			f.t.Errorf("the worker that woke up: %v", err)
		}
		thaw <- struct{}{}
	})
	<-isFrozen
	f.work(sqlstore.Config{}, f.record)
	f.awaitAcked()
	thaw <- struct{}{}
	<-thaw
	stop()
	f.want("effects", f.effects(), "0", "1", "2", "3", "4")
}

func testFrozenTransactionUsesNoAttempt(f *fixture, isKeyOrdered bool) {
	f.needsServer()
	f.backlog(isKeyOrdered, withDeadLetters(1))
	freeze := sync.OnceFunc(func() { time.Sleep(4 * time.Second) })
	f.work(sqlstore.Config{IdleTimeout: 2 * time.Second}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == 0 {
			freeze()
		}
		return f.record(ctx, tx, m)
	})
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "2", "3", "4")
}

func testSlowHandlerCommits(f *fixture, isKeyOrdered bool) {
	f.needsServer()
	f.backlog(isKeyOrdered, withDeadLetters(1))
	f.work(sqlstore.Config{IdleTimeout: time.Second}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset == 0 {
			time.Sleep(2500 * time.Millisecond)
		}
		return f.record(ctx, tx, m)
	})
	f.awaitAcked()
	f.want("effects", f.effects(), "0", "1", "2", "3", "4")
}

func testBatchesAreBoundedInTime(f *fixture, isKeyOrdered bool) {
	f.subscribe(1, isKeyOrdered, &tapedeckv1.CreateSubscriptionRequest{})
	f.createEffects()
	f.publishNumbers(0, 100, 100)
	var transactions []*sql.Tx
	stop := f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		transactions = append(transactions, tx)
		if m.Offset == 50 {
			time.Sleep(150 * time.Millisecond)
		}
		return f.record(ctx, tx, m)
	})
	f.awaitAcked()
	stop()
	if len(transactions) != 100 || f.count("done") != 100 || transactions[50] == transactions[51] {
		f.t.Fatalf("%d calls and %d effects, or the slow message did not end its batch", len(transactions), f.count("done"))
	}
	if n := len(slices.Compact(transactions)); n > 50 {
		f.t.Errorf("100 messages took %d transactions", n)
	}
}

// The handlers update two rows in either order, so they deadlock, and fail to serialize at the higher levels.
func testWorkersThatFailAndConflict(f *fixture, isKeyOrdered bool) {
	const partitions, count, keys = 3, 150, 10
	f.subscribe(partitions, isKeyOrdered, &tapedeckv1.CreateSubscriptionRequest{})
	f.createEffects()
	f.exec("CREATE TABLE total (id INTEGER PRIMARY KEY, n INTEGER)", "INSERT INTO total VALUES (0, 0), (1, 0)")
	var calls atomic.Int64
	handler := func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if m.Offset%75 == 0 {
			for _, id := range []uint32{m.Partition % 2, 1 - m.Partition%2} {
				if _, err := tx.ExecContext(ctx, fmt.Sprint("UPDATE total SET n = n + 1 WHERE id = ", id)); err != nil {
					return err
				}
				time.Sleep(20 * time.Millisecond)
			}
		}
		if calls.Add(1)%67 == 0 {
			return errOutage
		}
		return f.record(ctx, tx, m)
	}
	onlyOwnErrors := client.WithContinueOnError(func(err error) {
		if !errors.Is(err, errOutage) {
			f.t.Errorf("a conflict has used an attempt: %v", err)
		}
	})
	for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelRepeatableRead, sql.LevelSerializable} {
		if f.driver == "sqlite" {
			level = sql.LevelDefault
		}
		f.work(sqlstore.Config{Tx: &sql.TxOptions{Isolation: level}}, handler, client.WithConcurrency(2), onlyOwnErrors)
	}
	for p := range uint32(partitions) {
		f.publishNumbers(p, count, keys)
	}
	f.awaitAcked()
	_, err := f.c.Seek(f.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
		Target: &tapedeckv1.SeekRequest_Earliest{}})
	f.must(err)
	f.awaitAcked()
	for key := range partitions * keys {
		var want []string
		for n := key % keys; n < count; n += keys {
			want = append(want, fmt.Sprint(n))
		}
		name := fmt.Sprint(key/keys, "-", key%keys)
		f.want(name, f.column("SELECT n FROM done WHERE name = '"+name+"' ORDER BY id"), want...)
	}
	f.want("totals", f.column("SELECT n FROM total"), "6", "6")
}

func testSettingsStayInTheTransaction(f *fixture, isKeyOrdered bool) {
	f.needsServer()
	f.db.SetMaxOpenConns(1)
	f.backlog(isKeyOrdered, &tapedeckv1.CreateSubscriptionRequest{})
	idle, lock := "SELECT @@session.wait_timeout", "SELECT @@session.innodb_lock_wait_timeout"
	if f.isPostgres() {
		idle, lock = "SHOW idle_in_transaction_session_timeout", "SHOW lock_timeout"
	}
	idleBefore, lockBefore := f.column(idle), f.column(lock)
	f.work(sqlstore.Config{}, func(ctx context.Context, tx *sql.Tx, _ *client.Message) error {
		var timeout string
		if err := tx.QueryRowContext(ctx, lock).Scan(&timeout); err != nil || timeout != lockBefore[0] {
			f.t.Errorf("the handler's lock timeout is %s, want %s: %v", timeout, lockBefore, err)
		}
		return nil
	})
	f.awaitAcked()
	f.want("idle timeout", f.column(idle), idleBefore...)
	f.want("lock timeout", f.column(lock), lockBefore...)
}

// simulate runs a test on SQLite in virtual time.
func simulate(t *testing.T, options apptest.Options, test func(*fixture, *apptest.Cluster)) {
	t.Helper()
	apptest.Run(t, options, func(t *testing.T, c *apptest.Cluster) {
		f := &fixture{engine: sqliteEngine, t: t, ctx: c.Context(), c: c.Client()}
		f.db = c.OpenDatabase("sqlite", sqliteEngine.create(t)+"&_pragma=synchronous(off)").DB
		test(f, c)
	})
}

func TestKeyOrderedPrunesRestoresAndReplays(t *testing.T) {
	simulate(t, apptest.Options{Nodes: 1}, func(f *fixture, _ *apptest.Cluster) {
		f.backlog(true, &tapedeckv1.CreateSubscriptionRequest{})
		stop := f.work(sqlstore.Config{}, f.record)
		time.Sleep(nextCheck)
		stop()
		if n := f.count("tapedeck_cursor_applied"); n != 0 {
			f.t.Errorf("%d offsets are left after the check", n)
		}

		// The backup has the offsets 0 and 1. The missing messages precede the new ones.
		f.exec("DELETE FROM done WHERE n > 1", "UPDATE tapedeck_cursor SET next_offset = 1 WHERE part = 0",
			"INSERT INTO tapedeck_cursor_applied VALUES ('orders/books', 0, 1)")
		f.publishNumbers(0, 2, 1)
		stop = f.work(sqlstore.Config{}, f.record)
		f.awaitAcked()
		stop()
		f.want("effects after the restore", f.effects(), "0", "1", "2", "3", "4", "0", "1")

		store := f.openStore(sqlstore.Config{})
		if _, err := store.Apply(f.ctx, message(0, 7, 1), f.record); err == nil {
			f.t.Error("Apply took a key-ordered message")
		}
		tx := f.begin()
		f.must(errors.Join(store.Forget(f.ctx, tx), tx.Commit()))
		f.exec("DELETE FROM done")
		_, err := f.c.Seek(f.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
			Target: &tapedeckv1.SeekRequest_Earliest{}})
		f.must(err)
		stop = f.work(sqlstore.Config{}, f.record)
		f.awaitAcked()
		stop()
		f.want("effects of the replay", f.effects(), "0", "1", "2", "3", "4", "0", "1")
	})
}

func TestNackOfAFetchedMessageBlocksItsPartition(t *testing.T) {
	simulateBench(t, 1, func(b *bench) {
		b.during(func() {
			b.backUp()
			b.publish(0, 3)
		})
		b.restore()
		b.must(b.runDuring(func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
			if m.Offset == 1 {
				m.Nack(0)
			}
			return effect("a")(ctx, tx, m)
		}, func() {}))
		b.want(0, []int{0})
		if report := b.blocked.Load(); report == nil || !errors.Is(*report, sqlstore.ErrNacked) {
			b.t.Error("the nack was not reported")
		}
	})
}

func TestApplyRollsBackANack(t *testing.T) {
	w := newWorld(t, "nack", 1)
	defer w.close()
	_, err := w.store.Apply(t.Context(), message(0, 0, 1), func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		m.Nack(0)
		return effect("a")(ctx, tx, m)
	})
	if !errors.Is(err, sqlstore.ErrNacked) {
		t.Errorf("got %v, want ErrNacked", err)
	}
	if outcome, err := w.store.Apply(t.Context(), message(0, 0, 1), effect("a")); outcome != sqlstore.Applied {
		t.Errorf("the retry has outcome %d: %v", outcome, err)
	}
	w.check(false)
}
