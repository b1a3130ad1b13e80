package main

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// engine is a database server with a driver.
type engine struct {
	name, driver string
	create       func(testing.TB) (dataSource string) // an empty database
}

var sqliteEngine = engine{name: "sqlite", driver: "sqlite", create: func(tb testing.TB) string {
	tb.Helper()
	return "file:" + filepath.Join(tb.TempDir(), "db") +
		"?_pragma=journal_mode(WAL)&_pragma=busy_timeout(60000)&_pragma=foreign_keys(on)"
}}

func (e engine) isPostgres() bool { return e.driver == "pgx" || e.driver == "postgres" }

// bind converts the placeholders of a statement.
func (e engine) bind(statement string) string {
	for n := 1; e.isPostgres() && strings.Contains(statement, "?"); n++ {
		statement = strings.Replace(statement, "?", fmt.Sprint("$", n), 1)
	}
	return statement
}

// fixture is an empty database and a cluster.
type fixture struct {
	engine

	t          testing.TB
	ctx        context.Context
	dataSource string
	db         *sql.DB
	address    string
	c          *client.Client
}

func newFixture(tb testing.TB, e engine) *fixture {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), 10*time.Minute)
	tb.Cleanup(cancel)
	f := &fixture{engine: e, t: tb, ctx: ctx, dataSource: e.create(tb), address: livetest.Start(tb, 1).Addresses()[0]}
	var err error
	f.db, err = sql.Open(e.driver, f.dataSource)
	f.must(err)
	tb.Cleanup(func() { _ = f.db.Close() })
	f.c, err = client.New(client.Config{Addresses: []string{f.address}})
	f.must(err)
	tb.Cleanup(f.c.Close)
	return f
}

// contractTest is a test that every engine must pass.
type contractTest struct {
	name string
	run  func(*fixture)
}

func runContract(t *testing.T, e engine, tests []contractTest) {
	t.Helper()
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.run(newFixture(t, e))
		})
	}
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) exec(statements ...string) {
	f.t.Helper()
	for _, statement := range statements {
		if _, err := f.db.ExecContext(f.ctx, statement); err != nil {
			f.t.Fatalf("%s: %v", statement, err)
		}
	}
}

func (f *fixture) begin() *sql.Tx {
	f.t.Helper()
	tx, err := f.db.BeginTx(f.ctx, nil)
	f.must(err)
	f.t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

// column returns the result of a query with one column.
func (f *fixture) column(query string) (values []string) {
	f.t.Helper()
	rows, err := f.db.QueryContext(f.ctx, query)
	f.must(err)
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var value string
		f.must(rows.Scan(&value))
		values = append(values, value)
	}
	f.must(rows.Err())
	return values
}

func (f *fixture) count(from string) (n int) {
	f.t.Helper()
	f.must(f.db.QueryRowContext(f.ctx, "SELECT COUNT(*) FROM "+from).Scan(&n))
	return n
}

func (f *fixture) await(what string, isDone func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(90 * time.Second); !isDone(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (f *fixture) want(what string, got []string, want ...string) {
	f.t.Helper()
	if !slices.Equal(got, want) {
		f.t.Fatalf("%s: got %.60q, want %.60q", what, got, want)
	}
}

// background runs work until stop is called or the test ends.
func (f *fixture) background(work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	running.Go(func() { work(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

func (f *fixture) createTopic(name string, partitions uint32) {
	f.t.Helper()
	_, err := f.c.CreateTopic(f.ctx, &tapedeckv1.CreateTopicRequest{Name: name, Partitions: partitions, Replicas: 1})
	f.must(err)
}

// subscribe creates the topic orders and its subscription books, which retries without a long backoff.
func (f *fixture) subscribe(partitions uint32, isKeyOrdered bool, r *tapedeckv1.CreateSubscriptionRequest) {
	f.t.Helper()
	f.createTopic("orders", partitions)
	if r.GetDeadLetterTopic() != "" {
		f.createTopic(r.GetDeadLetterTopic(), 1)
	}
	r.Topic, r.Name = "orders", "books"
	r.MinBackoff, r.MaxBackoff = durationpb.New(10*time.Millisecond), durationpb.New(10*time.Millisecond)
	if isKeyOrdered {
		r.Mode, r.KeyOrdered = tapedeckv1.Mode_MODE_SHARED, true
	}
	_, err := f.c.CreateSubscription(f.ctx, r)
	f.must(err)
}

// messages returns a topic's messages, one partition after the other.
func (f *fixture) messages(topic string) (all []*client.Message) {
	f.t.Helper()
	t, err := f.c.GetTopic(f.ctx, &tapedeckv1.GetTopicRequest{Topic: topic})
	f.must(err)
	for _, p := range t.GetPartitions() {
		for offset := p.GetLogStart(); offset < p.GetHighWatermark(); {
			r, err := f.c.Fetch(f.ctx, client.FetchRequest{Topic: topic, Partition: p.GetPartition(), Offset: offset})
			f.must(err)
			all = append(all, r.Messages...)
			offset = r.Next
		}
	}
	return all
}

func (f *fixture) payloads(topic string) (payloads []string) {
	f.t.Helper()
	for _, m := range f.messages(topic) {
		payloads = append(payloads, string(m.Payload))
	}
	return payloads
}

func (f *fixture) subscription() *tapedeckv1.GetSubscriptionResponse {
	f.t.Helper()
	s, err := f.c.GetSubscription(f.ctx, &tapedeckv1.GetSubscriptionRequest{Subscription: "orders/books"})
	f.must(err)
	return s
}

func (f *fixture) awaitAcked() {
	f.t.Helper()
	f.await("the acks", func() bool {
		hasLag := func(p *tapedeckv1.SubscriptionPartition) bool { return p.GetLag() > 0 || p.GetError() != nil }
		return !slices.ContainsFunc(f.subscription().GetPartitions(), hasLag)
	})
}

// errorLog collects errors from several goroutines.
type errorLog struct {
	mu     sync.Mutex
	errors []error
}

func (l *errorLog) add(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors = append(l.errors, err)
}

func (l *errorLog) all() []error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.errors)
}

func (l *errorLog) has(text string) bool {
	return slices.ContainsFunc(l.all(), func(err error) bool { return strings.Contains(err.Error(), text) })
}
