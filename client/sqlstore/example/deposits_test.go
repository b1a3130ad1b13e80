package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	_ "modernc.org/sqlite"

	"github.com/tapedeck/tapedeck/client"
)

// errOutage is what handlers fail with on purpose.
var errOutage = errors.New("simulated crash")

// openBooks opens a SQLite database. It has one writer at a time: the others wait.
func openBooks(ctx context.Context, file string) (*sql.DB, error) {
	db, err := sql.Open("sqlite", "file:"+file+"?_pragma=journal_mode(WAL)&_pragma=busy_timeout(10000)")
	if err != nil {
		return nil, err
	}
	_, err = db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS account (name TEXT PRIMARY KEY, cents INTEGER NOT NULL)`)
	return db, err
}

// book adds a deposit to its account.
func book(ctx context.Context, tx *sql.Tx, m *client.Message) error {
	var deposit struct {
		Account string `json:"account"`
		Cents   int64  `json:"cents"`
	}
	if err := json.Unmarshal(m.Payload, &deposit); err != nil {
		return fmt.Errorf("partition %d, offset %d: %w", m.Partition, m.Offset, err)
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO account (name, cents) VALUES (?, ?)
		ON CONFLICT (name) DO UPDATE SET cents = cents + excluded.cents`, deposit.Account, deposit.Cents)
	return err
}
