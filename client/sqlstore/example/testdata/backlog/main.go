// Command backlog applies orders/books until it gets an empty message, and prints the seconds since the first one.
// The tests build it with this release's sqlstore and with that of 0.7.0.
//
//	backlog SERVER DRIVER DATASOURCE
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/client/sqlstore"
)

var errEnd = errors.New("end of the backlog")

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2], os.Args[3]); !errors.Is(err, errEnd) {
		log.Fatal(err)
	}
}

func run(ctx context.Context, server, driver, dataSource string) error {
	c, err := client.New(client.Config{Addresses: []string{server}})
	if err != nil {
		return err
	}
	defer c.Close()
	db, err := sql.Open(driver, dataSource)
	if err != nil {
		return err
	}
	store, err := sqlstore.Open(ctx, c, db, sqlstore.Config{Subscription: "orders/books", Numbered: driver == "pgx"})
	if err != nil {
		return err
	}
	insert := "INSERT INTO done (name, n) VALUES (?, ?)"
	if driver == "pgx" {
		insert = "INSERT INTO done (name, n) VALUES ($1, $2)"
	}
	var began time.Time
	err = store.Run(ctx, c, func(ctx context.Context, tx *sql.Tx, m *client.Message) error {
		if began.IsZero() {
			began = time.Now()
		}
		if len(m.Payload) == 0 {
			return errEnd
		}
		_, err := tx.ExecContext(ctx, insert, string(m.Key), int64(m.Offset))
		return err
	})
	fmt.Println(time.Since(began).Seconds())
	return err
}
