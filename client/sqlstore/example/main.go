// Command example takes orders into one PostgreSQL database and books each of them once in another.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/outbox"
	"github.com/tapedeck/tapedeck/client/sqlstore"
)

type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// placeOrder commits an order together with its message. The caller may repeat it after an error.
func placeOrder(ctx context.Context, db *sql.DB, box *outbox.Outbox, o order) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	result, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2, $3) ON CONFLICT DO NOTHING",
		o.ID, o.Customer, o.Cents)
	if err != nil {
		return err
	}
	if added, err := result.RowsAffected(); added == 0 {
		return err // a repeated request
	}
	payload, _ := json.Marshal(o)
	if err := box.Enqueue(ctx, tx, "orders", &client.Message{Key: []byte(o.Customer), Payload: payload}); err != nil {
		return err
	}
	return tx.Commit()
}

// bookOrder needs no check for duplicates.
func bookOrder(ctx context.Context, tx *sql.Tx, m *client.Message) error {
	var o order
	if err := json.Unmarshal(m.Payload, &o); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO ledger
		SELECT $1, COALESCE(MAX(line), 0) + 1, $2, $3 FROM ledger WHERE customer = $1`, o.Customer, o.ID, o.Cents)
	return err
}

func newAPI(db *sql.DB, box *outbox.Outbox) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var o order
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		} else if err := placeOrder(r.Context(), db, box, o); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		age, err := box.OldestAge(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "outbox_oldest_row_age_seconds", age.Seconds())
	})
	return mux
}

// runBooks returns when the database fails. Let the supervisor of the process start it again.
func runBooks(ctx context.Context, c *client.Client, db *sql.DB) error {
	store, err := sqlstore.Open(ctx, c, db, sqlstore.Config{Subscription: "orders/books"})
	if err != nil {
		return err
	}
	return store.Run(ctx, c, bookOrder, client.WithContinueOnError(func(err error) { log.Print(err) }))
}

func run(ctx context.Context, role, server, database, listen string) error {
	db, err := sql.Open("pgx", database)
	if err != nil {
		return err
	}
	db.SetMaxIdleConns(16)
	c, err := client.New(client.Config{Addresses: []string{server}})
	if err != nil {
		return err
	}
	defer c.Close()
	if role == "books" {
		return runBooks(ctx, c, db)
	}
	box, err := outbox.Open(ctx, db, outbox.Config{})
	if err != nil {
		return err
	}
	switch role {
	case "relay":
		box.Relay(ctx, c)
		return nil
	case "api":
		api := &http.Server{Addr: listen, Handler: newAPI(db, box), ReadHeaderTimeout: time.Minute}
		context.AfterFunc(ctx, func() { _ = api.Close() })
		return api.ListenAndServe()
	}
	return errors.New("usage: example -db URL api|relay|books")
}

func main() {
	server := flag.String("server", "127.0.0.1:7070", "address of a Tapedeck node")
	database := flag.String("db", "", "PostgreSQL URL")
	listen := flag.String("listen", "127.0.0.1:8080", "address of the API")
	flag.Parse()
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx, flag.Arg(0), *server, *database, *listen); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}
