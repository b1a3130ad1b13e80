package main

import (
	"bytes"
	"context"
	"database/sql"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client/outbox"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

var (
	//go:embed shop.sql
	shopSchema string
	//go:embed books.sql
	booksSchema string
)

// nthOrder is an order whose cents say on which line of its customer's ledger it belongs.
func nthOrder(customer, line int) order {
	return order{ID: fmt.Sprint(customer, "-", line), Customer: fmt.Sprint("customer-", customer), Cents: int64(line)}
}

func postOrder(ctx context.Context, web *http.Client, address string, o order) error {
	body, _ := json.Marshal(o)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/orders", bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := web.Do(request)
	if err != nil {
		return err
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// checkLedger fails unless each order of nthOrder is booked once and in order.
func checkLedger(ctx context.Context, t *testing.T, books *sql.DB, orders int) {
	t.Helper()
	var lines, distinct, misplaced int
	err := books.QueryRowContext(ctx, `SELECT COUNT(*), COUNT(DISTINCT order_id), COUNT(CASE WHEN line <> cents THEN 1 END)
		FROM ledger`).Scan(&lines, &distinct, &misplaced)
	if err != nil || lines != orders || distinct != orders || misplaced != 0 {
		t.Errorf("%d orders made %d lines of %d orders, %d of them misplaced: %v", orders, lines, distinct, misplaced, err)
	}
}

// To check that its runs repeat exactly:
//
//	tapedeck-sim test . --run TestChainUnderFaults --seeds 1..5 --repeat 3
func TestChainUnderFaults(t *testing.T) {
	const customers, lines = 6, 15
	apptest.Run(t, apptest.Options{Seeds: 2}, func(t *testing.T, c *apptest.Cluster) {
		c.CreateTopic("orders", 3)
		subscription := &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "books"}
		if c.Seed()%2 == 0 {
			subscription.Mode, subscription.KeyOrdered = tapedeckv1.Mode_MODE_SHARED, true
		}
		if _, err := c.Client().CreateSubscription(c.Context(), subscription); err != nil {
			t.Fatal(err)
		}
		shop, books := openSimulated(t, c, shopSchema), openSimulated(t, c, booksSchema)
		startChain(c, shop, books)
		// A fault at the publishes or acks of a standby relay would wait for the whole run, and hold up the others.
		// The relay's commits directly precede and follow its publishes.
		c.StartFaults(apptest.NodeCrash, apptest.PowerLoss, apptest.NodePartition, apptest.ClientPartition,
			apptest.ConnectionReset, apptest.LostResponses, apptest.CrashBeforeCommit, apptest.CrashAfterCommit,
			apptest.FailedCommit, apptest.LostCommitResponse, apptest.DatabaseError)
		web := c.HTTPClient()
		for i := range customers * lines {
			for postOrder(c.Context(), web, "api", nthOrder(i%customers, 1+i/customers)) != nil && c.Context().Err() == nil {
				time.Sleep(time.Second)
			}
			time.Sleep(time.Duration(i%3) * 700 * time.Millisecond)
		}
		c.Heal()
		(&fixture{t: t, ctx: c.Context(), db: shop.DB}).awaitRows(0)
		c.AwaitAcked("orders/books")
		checkLedger(c.Context(), t, books.DB, customers*lines)
	})
}

func openSimulated(t *testing.T, c *apptest.Cluster, schema string) *apptest.Database {
	t.Helper()
	db := c.OpenDatabase("sqlite", sqliteEngine.create(t)+"&_pragma=synchronous(off)")
	if _, err := db.ExecContext(c.Context(), schema); err != nil {
		t.Fatal(err)
	}
	return db
}

func startChain(c *apptest.Cluster, shop, books *apptest.Database) {
	c.Start("api", func(ctx context.Context, p *apptest.Process) error {
		db := p.DB(shop)
		box, err := outbox.Open(ctx, db, outbox.Config{})
		if err != nil {
			return err
		}
		return http.Serve(p.Listen(80), newAPI(db, box))
	})
	for _, n := range []string{"1", "2"} {
		c.Start("relay"+n, func(ctx context.Context, p *apptest.Process) error {
			box, err := outbox.Open(ctx, p.DB(shop), outbox.Config{OnError: func(error) {}})
			if err == nil {
				box.Relay(ctx, p.Client())
			}
			return err
		})
		c.Start("books"+n, func(ctx context.Context, p *apptest.Process) error {
			return runBooks(ctx, p.Client(), p.DB(books))
		})
	}
}

func TestGuideShowsTheChain(t *testing.T) {
	guide, guideErr := os.ReadFile("../../../docs/guides/effectively-once.md")
	program, err := os.ReadFile("main.go")
	if err := errors.Join(guideErr, err); err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(guide), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the guide has no Go code")
	}
	for _, block := range blocks {
		code, _, _ := strings.Cut(block, "```")
		if !strings.Contains(string(program), code) {
			t.Errorf("main.go does not have this code of the guide:\n%s", code)
		}
	}
}
