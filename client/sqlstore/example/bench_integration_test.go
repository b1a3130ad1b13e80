//go:build integration && linux

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
)

func allEngines(tb testing.TB) []engine {
	tb.Helper()
	postgres := startPostgres(tb)
	return []engine{postgres.engine("postgres", "pgx", postgres.address, ""), startMariaDB(tb), sqliteEngine}
}

// BenchmarkRelay drains 131,072 rows of 100 bytes into eight partitions, and compares that with a loop that only
// reads and deletes the same rows, 8,192 at a time.
func BenchmarkRelay(b *testing.B) {
	const rows = 1 << 17
	for _, e := range allEngines(b) {
		b.Run(e.name, func(b *testing.B) {
			var relayed, plain time.Duration
			for b.Loop() {
				f := newFixture(b, e)
				f.fillOutbox(rows)
				began := time.Now()
				f.readAndDelete()
				plain += time.Since(began)

				f = newFixture(b, e)
				f.createTopic("orders", 8)
				f.fillOutbox(rows)
				box, _ := f.openOutbox()
				last := "SELECT id FROM tapedeck_outbox WHERE id = " + f.column("SELECT MAX(id) FROM tapedeck_outbox")[0]
				began = time.Now()
				stop := f.relay(box)
				f.await("the relay", func() bool { return len(f.column(last)) == 0 })
				relayed += time.Since(began)
				stop()
				if n := f.stored(); n != rows {
					b.Fatalf("%d messages were stored, want %d", n, rows)
				}
			}
			b.ReportMetric(float64(b.N)*rows/relayed.Seconds(), "rows/s")
			b.ReportMetric(float64(b.N)*rows/plain.Seconds(), "database-rows/s")
			b.ReportMetric(plain.Seconds()/relayed.Seconds(), "ratio")
		})
	}
}

// fillOutbox needs a power of two, from 64.
func (f *fixture) fillOutbox(rows int) {
	box, _ := f.openOutbox()
	var payloads []string
	for key := range 64 {
		payloads = append(payloads, strings.Repeat(string(rune('0'+key)), 100))
	}
	f.enqueue(box, "orders", payloads...)
	const columns = "topic, message_key, payload, attributes, event_time_ns, enqueued_at_ms"
	for n := len(payloads); n < rows; n *= 2 {
		f.exec("INSERT INTO tapedeck_outbox (" + columns + ") SELECT " + columns + " FROM tapedeck_outbox")
	}
}

func (f *fixture) readAndDelete() {
	for last := f.readPage(); last != 0; last = f.readPage() {
		f.exec(fmt.Sprint("DELETE FROM tapedeck_outbox WHERE id <= ", last))
	}
}

// readPage returns the last ID, or 0.
func (f *fixture) readPage() (id int64) {
	rows, err := f.db.QueryContext(f.ctx,
		"SELECT id, topic, message_key, payload, attributes, event_time_ns FROM tapedeck_outbox ORDER BY id LIMIT 8192")
	f.must(err)
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		f.must(rows.Scan(&id, new(string), new([]byte), new([]byte), new([]byte), new(int64)))
	}
	f.must(rows.Err())
	return id
}

func output(tb testing.TB, command ...string) string {
	tb.Helper()
	process := exec.CommandContext(tb.Context(), command[0], command[1:]...)
	process.Stderr = os.Stderr
	text, err := process.Output()
	if err != nil {
		tb.Fatalf("%v: %v", command, err)
	}
	return strings.TrimSpace(string(text))
}

// buildBacklog builds testdata/backlog with this sqlstore, and with that of 0.7.0 from the git history.
func buildBacklog(tb testing.TB) (current, released string) {
	tb.Helper()
	dir := tb.TempDir()
	current, released = filepath.Join(dir, "current"), filepath.Join(dir, "released")
	output(tb, "go", "build", "-o", current, "./testdata/backlog")

	store, err := filepath.Abs("..")
	check(tb, err)
	files, err := filepath.Glob(filepath.Join(store, "*.go"))
	check(tb, err)
	replace := map[string]string{}
	for _, file := range files {
		replace[file] = ""
	}
	commit := output(tb, "sh", "../../../tools/release.sh", "commit", "7")
	for name := range strings.FieldsSeq(output(tb, "git", "-C", store, "ls-tree", "--name-only", commit)) {
		if filepath.Ext(name) == ".go" {
			text := output(tb, "git", "show", commit+":client/sqlstore/"+name)
			check(tb, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			replace[filepath.Join(store, name)] = filepath.Join(dir, name)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	check(tb, err)
	check(tb, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
	output(tb, "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", released, "./testdata/backlog")
	return current, released
}

// applyBacklog publishes messages, and returns how many seconds a program of buildBacklog takes to apply them.
func (f *fixture) applyBacklog(program string, count int) float64 {
	f.subscribe(1, false, &tapedeckv1.CreateSubscriptionRequest{})
	f.createEffects()
	f.publishNumbers(0, count, 100)
	p, err := f.c.NewProducer(f.ctx, "orders")
	f.must(err)
	f.must(p.PublishAsync(f.ctx, &client.Message{}, nil))
	f.must(p.Close(f.ctx))
	seconds, err := strconv.ParseFloat(output(f.t, program, f.address, f.driver, f.dataSource), 64)
	f.must(err)
	if n := f.count("done"); n != count {
		f.t.Fatalf("%d effects, want %d", n, count)
	}
	return seconds
}

// BenchmarkStore applies a backlog of 10,000 messages with one INSERT each, and compares that with 0.7.0.
func BenchmarkStore(b *testing.B) {
	const count = 10_000
	current, released := buildBacklog(b)
	for _, e := range allEngines(b) {
		b.Run(e.name, func(b *testing.B) {
			var now, before float64
			for b.Loop() {
				before += newFixture(b, e).applyBacklog(released, count)
				now += newFixture(b, e).applyBacklog(current, count)
			}
			b.ReportMetric(float64(b.N)*count/now, "messages/s")
			b.ReportMetric(float64(b.N)*count/before, "0.7.0-messages/s")
			b.ReportMetric(before/now, "ratio")
		})
	}
}

func TestIntegrationReleasedCursorTable(t *testing.T) {
	_, released := buildBacklog(t)
	for _, e := range allEngines(t) {
		t.Run(e.name, func(t *testing.T) {
			f := newFixture(t, e)
			f.applyBacklog(released, 3)
			f.publishNumbers(0, 2, 1)
			_, err := f.c.Seek(f.ctx, &tapedeckv1.SeekRequest{Subscription: "orders/books",
				Target: &tapedeckv1.SeekRequest_Earliest{}})
			f.must(err)
			f.work(sqlstore.Config{Numbered: e.isPostgres()}, f.record)
			f.awaitAcked()
			// The fourth is the empty message, which 0.7.0 has left.
			f.want("effects", f.effects(), "0", "1", "2", "0", "0", "1")
		})
	}
}
