package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/outbox"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

func TestOutboxOnSQLite(t *testing.T) { runContract(t, sqliteEngine, outboxContract()) }

func outboxContract() []contractTest {
	return []contractTest{
		{"MessageIsUnchanged", testMessageIsUnchanged},
		{"NativePgx", testNativePgx},
		{"LateCommitIsNotSkipped", testLateCommitIsNotSkipped},
		{"RefusedRowHoldsOnlyItsKey", testRefusedRowHoldsOnlyItsKey},
		{"RollingRelays", testRollingRelays},
		{"FrozenRelayWakesUp", testFrozenRelayWakesUp},
		{"LargeMessages", testLargeMessages},
	}
}

func (f *fixture) openOutbox() (*outbox.Outbox, *errorLog) {
	f.t.Helper()
	reported := new(errorLog)
	box, err := outbox.Open(f.ctx, f.db, outbox.Config{OnError: reported.add})
	f.must(err)
	return box, reported
}

func (f *fixture) relay(box *outbox.Outbox) (stop func()) {
	return f.background(func(ctx context.Context) { box.Relay(ctx, f.c) })
}

// enqueueIn adds messages whose key is the payload's first letter.
func (f *fixture) enqueueIn(tx *sql.Tx, box *outbox.Outbox, topic string, payloads ...string) {
	f.t.Helper()
	for _, payload := range payloads {
		f.must(box.Enqueue(f.ctx, tx, topic, &client.Message{Key: []byte(payload[:1]), Payload: []byte(payload)}))
	}
}

func (f *fixture) enqueue(box *outbox.Outbox, topic string, payloads ...string) {
	f.t.Helper()
	tx := f.begin()
	f.enqueueIn(tx, box, topic, payloads...)
	f.must(tx.Commit())
}

func (f *fixture) awaitRows(count int) {
	f.t.Helper()
	f.await(fmt.Sprint(count, " rows in the outbox"), func() bool { return f.count("tapedeck_outbox") == count })
}

func (f *fixture) limitMessages(maxBytes uint32) {
	f.t.Helper()
	_, err := f.c.UpdateTopic(f.ctx,
		&tapedeckv1.UpdateTopicRequest{Topic: "orders", MaxMessageBytes: &maxBytes, Force: true})
	f.must(err)
}

func testMessageIsUnchanged(f *fixture) {
	f.createTopic("orders", 1)
	box, reported := f.openOutbox()
	sent := []*client.Message{
		{Key: []byte{0, 0xff}, Payload: []byte{0xfe, 0, '\''}, EventTime: time.Unix(1e9, 123),
			Attributes: map[string]string{"ü?": "\x00\"😀\\", "empty": ""}},
		{},
		{Key: []byte("gone"), Tombstone: true},
	}
	tx := f.begin()
	f.enqueueIn(tx, box, "orders", "rolled back")
	f.must(tx.Rollback())
	tx = f.begin()
	for _, m := range sent {
		f.must(box.Enqueue(f.ctx, tx, "orders", m))
	}
	invalid := []error{
		box.Enqueue(f.ctx, tx, "no such name", sent[0]),
		box.Enqueue(f.ctx, tx, "orders", nil),
		box.Enqueue(f.ctx, nil, "orders", sent[0]),
		box.Enqueue(f.ctx, tx, "orders", &client.Message{Attributes: map[string]string{"a": "\xff"}}),
	}
	if slices.Contains(invalid, nil) {
		f.t.Errorf("bad input was taken: %v", invalid)
	}
	f.must(tx.Commit())
	time.Sleep(50 * time.Millisecond)
	if age, err := box.OldestAge(f.ctx); err != nil || age < 40*time.Millisecond || age > 10*time.Minute {
		f.t.Errorf("the oldest row's age is %v: %v", age, err)
	}

	f.relay(box)
	f.awaitRows(0)
	isSame := func(got, want *client.Message) bool {
		return bytes.Equal(got.Key, want.Key) && bytes.Equal(got.Payload, want.Payload) &&
			got.EventTime.Equal(want.EventTime) && got.Tombstone == want.Tombstone &&
			(want.Tombstone || maps.Equal(got.Attributes, want.Attributes))
	}
	if got := f.messages("orders"); !slices.EqualFunc(got, sent, isSame) {
		f.t.Errorf("got %d other messages, the first: %+v", len(got), got[0])
	}
	if age, err := box.OldestAge(f.ctx); err != nil || age != 0 || len(reported.all()) > 0 {
		f.t.Errorf("the age of no row is %v: %v; reported: %v", age, err, reported.all())
	}
}

func testNativePgx(f *fixture) {
	if f.driver != "pgx" {
		f.t.Skip("it has no native pgx")
	}
	f.createTopic("orders", 1)
	pool, err := pgxpool.New(f.ctx, f.dataSource)
	f.must(err)
	defer pool.Close()
	box, err := outbox.Open(f.ctx, stdlib.OpenDBFromPool(pool), outbox.Config{})
	f.must(err)
	for payload, result := range map[string]error{"committed": nil, "rolled back": errOutage} {
		err := pgx.BeginFunc(f.ctx, pool, func(tx pgx.Tx) error {
			f.must(box.EnqueuePgx(f.ctx, tx, "orders", &client.Message{Payload: []byte(payload)}))
			return result
		})
		if !errors.Is(err, result) {
			f.t.Fatal(err)
		}
	}
	stop := f.relay(box)
	f.awaitRows(0)
	stop()
	f.want("messages", f.payloads("orders"), "committed")
}

// The relay must not wait for the open transactions either, whose rows surround those that it deletes.
func testLateCommitIsNotSkipped(f *fixture) {
	f.needsServer()
	f.createTopic("orders", 1)
	box, _ := f.openOutbox()
	late, aborted := f.begin(), f.begin()
	f.enqueueIn(late, box, "orders", "a1")
	f.enqueue(box, "orders", "b1")
	f.enqueueIn(aborted, box, "orders", "c1")
	f.enqueue(box, "orders", "b2")
	f.enqueueIn(late, box, "orders", "a2")
	f.relay(box)
	f.awaitRows(0)
	f.must(errors.Join(late.Commit(), aborted.Rollback()))
	f.enqueue(box, "orders", "a3")
	f.awaitRows(0)
	f.want("messages", f.payloads("orders"), "b1", "b2", "a1", "a2", "a3")
}

func testRefusedRowHoldsOnlyItsKey(f *fixture) {
	f.createTopic("orders", 1)
	f.limitMessages(2000)
	box, reported := f.openOutbox()
	large := strings.Repeat("x", 3000)
	f.enqueue(box, "missing", "m1")
	f.enqueue(box, "orders", "a1", "a"+large, "b1", "c"+large, "c2")
	// More rows wait than the first rounds read.
	f.enqueue(box, "orders", slices.Repeat([]string{"a3"}, 300)...)
	tx := f.begin()
	f.must(box.Enqueue(f.ctx, tx, "orders", &client.Message{Payload: []byte(large)}))
	f.must(box.Enqueue(f.ctx, tx, "orders", &client.Message{Payload: []byte("keyless")}))
	f.must(tx.Commit())
	f.relay(box)
	f.enqueue(box, "orders", "b2")
	f.awaitRows(305)
	f.want("messages", f.payloads("orders"), "a1", "b1", "keyless", "b2")

	var statements []string
	for _, err := range reported.all() {
		if refused, ok := errors.AsType[*outbox.RowError](err); ok && errors.As(err, new(*client.Error)) {
			_, statement, _ := strings.Cut(refused.Error(), "run: ")
			statements = append(statements, statement)
		}
	}
	if len(statements) < 4 {
		f.t.Fatalf("got %v, want four refused rows", reported.all())
	}
	f.exec(statements[2], statements[3])
	f.createTopic("missing", 1)
	f.limitMessages(4000)
	f.awaitRows(0)
	f.want("messages", f.payloads("orders")[4:], append([]string{"a" + large, "c2"},
		slices.Repeat([]string{"a3"}, 300)...)...)
	f.want("messages of the new topic", f.payloads("missing"), "m1")
}

func testRollingRelays(f *fixture) {
	const keys, transactions, rows = 4, 40, 25
	f.createTopic("orders", 3)
	box, _ := f.openOutbox()
	stops := []func(){f.relay(box), f.relay(box)}
	var writers sync.WaitGroup
	for key := range keys {
		writers.Go(func() {
			for i := range transactions {
				tx, err := f.db.BeginTx(f.ctx, nil)
				for n := i * rows; err == nil && n < (i+1)*rows; n++ {
					err = box.Enqueue(f.ctx, tx, "orders", &client.Message{Key: fmt.Append(nil, key), Payload: fmt.Append(nil, n)})
				}
				if err == nil {
					err = tx.Commit()
				}
				if err != nil {
					f.t.Error(err)
					return
				}
			}
		})
	}
	for i := range 10 {
		time.Sleep(150 * time.Millisecond)
		stops[i]()
		stops = append(stops, f.relay(box))
	}
	writers.Wait()
	f.awaitRows(0)
	next := map[string]int{}
	all := f.messages("orders")
	for _, m := range all {
		if want := fmt.Sprint(next[string(m.Key)]); string(m.Payload) != want {
			f.t.Fatalf("key %s: got %s, want %s", m.Key, m.Payload, want)
		}
		next[string(m.Key)]++
	}
	if len(all) != keys*transactions*rows {
		f.t.Errorf("%d messages, want %d", len(all), keys*transactions*rows)
	}
}

// delayedPublishes holds each publish until thaw is closed, and then sends it whatever its deadline.
type delayedPublishes struct {
	held, thaw, sent chan struct{}
}

func (d *delayedPublishes) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.URL.Path, "/PublishBatch") {
		return http.DefaultTransport.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r = r.Clone(context.WithoutCancel(r.Context()))
	r.Body = io.NopCloser(bytes.NewReader(body))
	d.held <- struct{}{}
	<-d.thaw
	defer func() { d.sent <- struct{}{} }()
	return http.DefaultTransport.RoundTrip(r)
}

func (f *fixture) relayWithDelay(box *outbox.Outbox) *delayedPublishes {
	f.t.Helper()
	d := &delayedPublishes{held: make(chan struct{}, 100), thaw: make(chan struct{}), sent: make(chan struct{}, 100)}
	c, err := client.New(client.Config{Addresses: []string{f.address}, HTTP: &http.Client{Transport: d}})
	f.must(err)
	f.t.Cleanup(c.Close)
	f.background(func(ctx context.Context) { box.Relay(ctx, c) })
	return d
}

func testFrozenRelayWakesUp(f *fixture) {
	f.createTopic("orders", 1)
	box, _ := f.openOutbox()
	f.enqueue(box, "orders", "a1", "a2")
	frozen := f.relayWithDelay(box)
	<-frozen.held
	stop := f.relay(box)
	f.awaitRows(0)
	close(frozen.thaw)
	<-frozen.sent
	stop()
	f.enqueue(box, "orders", "a3")
	f.awaitRows(0)
	f.want("messages", f.payloads("orders"), "a1", "a2", "a3")
}

// Together they exceed the largest request.
func testLargeMessages(f *fixture) {
	f.createTopic("orders", 1)
	box, reported := f.openOutbox()
	var payloads []string
	for i := range 10 {
		payloads = append(payloads, fmt.Sprint("a", i, strings.Repeat("x", 1_000_000)))
	}
	f.enqueue(box, "orders", payloads...)
	f.relay(box)
	f.awaitRows(0)
	f.want("messages", f.payloads("orders"), payloads...)
	if reported.has("row ") {
		f.t.Error(reported.all())
	}
}

// The first row commits while its key's later row is in the page that the relay reads ahead. A row with a low ID
// stands in for the late commit, which SQLite cannot have.
func TestReadingAheadKeepsTheOrder(t *testing.T) {
	f := newFixture(t, sqliteEngine)
	f.createTopic("orders", 1)
	box, _ := f.openOutbox()
	f.enqueue(box, "orders", slices.Concat([]string{"a1"}, slices.Repeat([]string{"b"}, 64), []string{"a2"})...)
	f.exec("CREATE TABLE late AS SELECT * FROM tapedeck_outbox WHERE id = 1", "DELETE FROM tapedeck_outbox WHERE id = 1",
		`CREATE TRIGGER commit_late AFTER UPDATE ON tapedeck_outbox_relay WHEN NEW.batches LIKE '%epoch%' BEGIN
			INSERT INTO tapedeck_outbox SELECT * FROM late; DELETE FROM late; END`)
	f.relay(box)
	f.awaitRows(0)
	f.want("messages", f.payloads("orders")[64:], "a1", "a2")
}

// publishWithoutDeleting leaves what a relay does that dies after the broker has stored its round.
func (f *fixture) publishWithoutDeleting(payloads ...string) (*outbox.Outbox, *errorLog) {
	f.t.Helper()
	box, reported := f.openOutbox()
	f.enqueue(box, "orders", payloads...)
	f.exec("CREATE TRIGGER keep BEFORE DELETE ON tapedeck_outbox BEGIN SELECT RAISE(ABORT, 'killed'); END")
	stop := f.relay(box)
	f.await("the publish", func() bool { return reported.has("killed") })
	stop()
	f.exec("DROP TRIGGER keep")
	return box, reported
}

func (f *fixture) stored() (count uint64) {
	f.t.Helper()
	topic, err := f.c.GetTopic(f.ctx, &tapedeckv1.GetTopicRequest{Topic: "orders"})
	f.must(err)
	for _, p := range topic.GetPartitions() {
		count += p.GetHighWatermark()
	}
	return count
}

func TestAStoredBatchThatIsNowRefused(t *testing.T) {
	for name, fix := range map[string]func(*fixture){
		"limit raised": func(f *fixture) { f.limitMessages(4000) },
		"row deleted":  func(f *fixture) { f.exec("DELETE FROM tapedeck_outbox WHERE id = 2") },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, apptest.Options{Nodes: 1}, func(f *fixture, _ *apptest.Cluster) {
				f.createTopic("orders", 1)
				f.createTopic("other", 1)
				large := strings.Repeat("b", 3000)
				box, reported := f.publishWithoutDeleting("a1", large)
				f.limitMessages(2000)
				f.enqueue(box, "orders", "a2")
				f.enqueue(box, "other", "c")
				defer f.relay(box)()
				f.awaitRows(3)
				f.await("the report", func() bool { return reported.has("may be stored") })
				fix(f)
				f.awaitRows(0)
				f.want("messages", f.payloads("orders"), "a1", large, "a2")
			})
		})
	}
}

func TestSettingsChangeUnderTheRelay(t *testing.T) {
	f := newFixture(t, sqliteEngine)
	f.createTopic("orders", 1)
	box, reported := f.openOutbox()
	f.relay(box)
	f.enqueue(box, "orders", "a1")
	f.awaitRows(0)
	f.limitMessages(2000)
	f.enqueue(box, "orders", "a2", strings.Repeat("b", 3000), "a3")
	f.awaitRows(1)
	f.want("messages", f.payloads("orders"), "a1", "a2", "a3")
	if !reported.has("row 3 ") {
		t.Errorf("got %v, want the large row", reported.all())
	}

	f.exec("DELETE FROM tapedeck_outbox")
	_, err := f.c.DeleteTopic(f.ctx, &tapedeckv1.DeleteTopicRequest{Topic: "orders"})
	f.must(err)
	f.createTopic("orders", 2)
	f.enqueue(box, "orders", "a4")
	f.awaitRows(0)
	f.want("messages of the new topic", f.payloads("orders"), "a4")
}

// A restored relay row must not make new rows look like repeats.
func TestRelayAfterARestoreOfTheDatabase(t *testing.T) {
	f := newFixture(t, sqliteEngine)
	f.createTopic("orders", 1)
	box, _ := f.publishWithoutDeleting("a1")
	f.exec("CREATE TABLE old_rows AS SELECT * FROM tapedeck_outbox",
		"CREATE TABLE old_relay AS SELECT * FROM tapedeck_outbox_relay")
	f.relay(box)
	f.enqueue(box, "orders", "a2")
	f.awaitRows(0)
	f.exec(`BEGIN IMMEDIATE; INSERT INTO tapedeck_outbox SELECT * FROM old_rows;
		REPLACE INTO tapedeck_outbox_relay SELECT * FROM old_relay; COMMIT`)
	f.enqueue(box, "orders", "a3")
	f.awaitRows(0)
	f.want("messages", f.payloads("orders"), "a1", "a2", "a1", "a3")
}
