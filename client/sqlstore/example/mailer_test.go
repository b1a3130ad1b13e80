package main

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// runMailer sends a mail for each order, and then records it. In the opposite order, a kill would lose the mail.
func runMailer(ctx context.Context, p *apptest.Process, database *apptest.Database) error {
	db, web := p.DB(database), p.HTTPClient() // an ordinary *sql.DB and *http.Client
	orders, err := p.Client().Subscribe(ctx, "orders/mail")
	if err != nil {
		return err
	}
	return orders.Run(ctx, func(ctx context.Context, m *client.Message) error {
		id := string(m.Payload)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://mail/send?order="+id, nil)
		if err != nil {
			return err
		}
		response, err := web.Do(request)
		if err != nil {
			return err // the message comes again
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("send mail: %s", response.Status)
		}
		_, err = db.ExecContext(ctx, "INSERT OR IGNORE INTO mailed VALUES (?)", id)
		return err
	})
}

func TestEachOrderGetsAMail(t *testing.T) {
	apptest.Run(t, apptest.Options{}, func(t *testing.T, c *apptest.Cluster) {
		c.CreateTopic("orders", 2, "mail") // two partitions, and the subscription orders/mail
		db := c.OpenDatabase("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=synchronous(off)")
		if _, err := db.ExecContext(c.Context(), "CREATE TABLE mailed (id TEXT PRIMARY KEY)"); err != nil {
			t.Fatal(err)
		}
		var mails sync.Map
		c.Serve("mail", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			mails.Store(r.FormValue("order"), true)
		}))
		c.Start("mailer", func(ctx context.Context, p *apptest.Process) error { return runMailer(ctx, p, db) })

		c.StartFaults()
		for i := range 120 {
			c.Publish("orders", fmt.Sprint("customer-", i%7), fmt.Sprint("order-", i)) // topic, key, payload
			time.Sleep(time.Second)                                                    // virtual time
		}
		c.Heal()
		c.AwaitAcked("orders/mail")

		for i := range 120 {
			if _, ok := mails.Load(fmt.Sprint("order-", i)); !ok {
				t.Errorf("order-%d got no mail", i)
				c.Explain("orders", fmt.Sprint("customer-", i%7), fmt.Sprint("order-", i))
			}
		}
	})
}
