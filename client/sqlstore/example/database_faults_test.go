package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/sim/apptest"
)

// insertions are the ways to commit one row.
var insertions = map[string]func(context.Context, *sql.DB) error{
	"statement": func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "INSERT INTO t VALUES (:n)", sql.Named("n", 1))
		return err
	},
	"query": func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, "INSERT INTO t VALUES (?) RETURNING n", 1).Scan(new(int))
	},
	"transaction": func(ctx context.Context, db *sql.DB) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		insert, err := tx.PrepareContext(ctx, "INSERT INTO t VALUES (?)")
		if err != nil {
			return err
		}
		defer func() { _ = insert.Close() }()
		if _, err := insert.ExecContext(ctx, 1); err != nil {
			return err
		}
		var visible int // to another connection, which must not wait for this one
		if err := db.QueryRowContext(ctx, "SELECT count(*) FROM t").Scan(&visible); err != nil || visible != 0 {
			panic(fmt.Sprint("read ", visible, " uncommitted rows: ", err))
		}
		return tx.Commit()
	},
	"written-out transaction": func(ctx context.Context, db *sql.DB) error {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		for _, statement := range []string{"BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)", "COMMIT"} {
			if _, err := conn.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	},
}

func TestFaultsOfACommit(t *testing.T) {
	for kind, want := range map[apptest.Fault]string{
		apptest.CrashBeforeCommit:  "0 rows, no result",
		apptest.CrashAfterCommit:   "1 rows, no result",
		apptest.FailedCommit:       "0 rows, injected fault: failed commit",
		apptest.LostCommitResponse: "1 rows, injected fault: lost commit response",
	} {
		for name, insert := range insertions {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				if got := insertUnderFault(t, kind, insert); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			})
		}
	}
}

// insertUnderFault returns what the database holds after one insertion, and what the program has seen.
func insertUnderFault(t *testing.T, kind apptest.Fault, insert func(context.Context, *sql.DB) error) (outcome string) {
	t.Chdir(t.TempDir())
	plan := fmt.Sprintf("test %s\nseed 9\nfault %q for=5s target=writer point=\"INSERT INTO t\"", t.Name(), kind)
	if err := os.Mkdir("testdata", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("testdata/commit.faults", []byte(plan), 0o600); err != nil {
		t.Fatal(err)
	}
	apptest.Run(t, apptest.Options{Nodes: 1}, func(t *testing.T, c *apptest.Cluster) {
		if c.Seed() != 9 {
			return
		}
		db := c.OpenDatabase("sqlite", filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(off)")
		if _, err := db.ExecContext(c.Context(), "CREATE TABLE t (n)"); err != nil {
			t.Fatal(err)
		}
		begin, results := make(chan struct{}, 1), make(chan any, 1)
		c.Start("writer", func(ctx context.Context, p *apptest.Process) error {
			select {
			case <-begin:
				results <- insert(ctx, p.DB(db))
			case <-ctx.Done():
			}
			return nil
		})
		c.StartFaults()
		time.Sleep(time.Second)
		begin <- struct{}{}
		time.Sleep(time.Second)
		var result any = "no result"
		if len(results) > 0 {
			result = <-results
		}
		// A write shows that no transaction is left open.
		deleted, err := db.ExecContext(c.Context(), "DELETE FROM t")
		if err != nil {
			t.Fatal(err)
		}
		rows, _ := deleted.RowsAffected()
		outcome = fmt.Sprint(rows, " rows, ", result)
	})
	return outcome
}
