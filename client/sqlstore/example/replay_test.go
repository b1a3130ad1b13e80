package main

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// SQLite in pure Go opens no socket, so it runs in virtual time. To check that its runs repeat exactly:
//
//	tapedeck-sim test . --run TestDepositsUnderFaults --seeds 1..5 --repeat 3
func TestDepositsUnderFaults(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		db, err := openBooks(c.Context(), filepath.Join(t.TempDir(), "books.db"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		db.SetMaxOpenConns(1) // a second connection would wait for SQLite's lock in real time
		c.CreateTopic("deposits", 2, "books")
		c.Go(func(ctx context.Context, cl *client.Client) error {
			store, err := sqlstore.Open(ctx, cl, db, sqlstore.Config{Subscription: "deposits/books"})
			if err != nil {
				return err
			}
			return store.Run(ctx, cl, book)
		})
		c.StartFaults()
		for i := range 40 {
			c.Publish("deposits", fmt.Sprint(i), fmt.Sprintf(`{"account": "a%d", "cents": 1}`, i))
			time.Sleep(500 * time.Millisecond)
		}
		c.AwaitAcked("deposits/books")
		var cents int
		if err := db.QueryRowContext(c.Context(), "SELECT SUM(cents) FROM account").Scan(&cents); cents != 40 {
			t.Errorf("40 deposits of one cent add up to %d: %v", cents, err)
		}
	})
}
