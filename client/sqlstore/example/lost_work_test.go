package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/sim/apptest"
)

// These tests run services that lose work, and their correct versions, on apptest's database and HTTP calls.

const testOrders = 30

// shop is what one process of a service works with.
type shop struct {
	db  *sql.DB
	web *http.Client
}

type orderHandler func(s shop, ctx context.Context, id string) error

func (s shop) post(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return err
	}
	response, err := s.web.Do(request)
	if err != nil {
		return err
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func (s shop) sendMail(ctx context.Context, id string) error { return s.post(ctx, "http://mail/"+id) }

// claim reports whether the order is new.
func (s shop) claim(ctx context.Context, id string) (bool, error) {
	result, err := s.db.ExecContext(ctx, "INSERT OR IGNORE INTO orders VALUES (?)", id)
	if err != nil {
		return false, err
	}
	added, err := result.RowsAffected()
	return added > 0, err
}

func (s shop) claimSendRelease(ctx context.Context, id string) error {
	isNew, err := s.claim(ctx, id)
	if isNew {
		err = s.sendMail(ctx, id)
	}
	if err != nil {
		_, _ = s.db.ExecContext(context.WithoutCancel(ctx), "DELETE FROM orders WHERE id = ?", id)
	}
	return err
}

func (s shop) recordThenSend(ctx context.Context, id string) error {
	if isNew, err := s.claim(ctx, id); !isNew {
		return err
	}
	return s.sendMail(ctx, id)
}

func (s shop) sendThenRecord(ctx context.Context, id string) error {
	if err := s.sendMail(ctx, id); err != nil {
		return err
	}
	_, err := s.claim(ctx, id)
	return err
}

func (s shop) orderThenOutbox(ctx context.Context, id string) error {
	if isNew, err := s.claim(ctx, id); !isNew {
		return err
	}
	_, err := s.db.ExecContext(ctx, "INSERT INTO outbox VALUES (?)", id)
	return err
}

func (s shop) orderWithOutbox(ctx context.Context, id string) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	result, err := tx.ExecContext(ctx, "INSERT OR IGNORE INTO orders VALUES (?)", id)
	if err != nil {
		return err
	}
	if added, err := result.RowsAffected(); added == 0 {
		return err
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO outbox VALUES (?)", id); err != nil {
		return err
	}
	return tx.Commit()
}

// relay publishes the rows of the outbox until ctx ends.
func (s shop) relay(ctx context.Context, cl *client.Client) error {
	producer, err := cl.NewProducer(ctx, "orders")
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close(ctx) }()
	for {
		var id string
		err := s.db.QueryRowContext(ctx, "SELECT id FROM outbox").Scan(&id)
		if errors.Is(err, sql.ErrNoRows) {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if err == nil {
			_, err = producer.Publish(ctx, &client.Message{Payload: []byte(id)})
		}
		if err == nil {
			_, err = s.db.ExecContext(ctx, "DELETE FROM outbox WHERE id = ?", id)
		}
		if err != nil {
			return err
		}
	}
}

// countLosingSeeds runs five seeds, and counts those in which an order gets no mail. run places the orders.
func countLosingSeeds(t *testing.T, run func(*apptest.Cluster, *apptest.Database)) (losing int) {
	t.Helper()
	apptest.Run(t, apptest.Options{Seeds: 5}, func(t *testing.T, c *apptest.Cluster) {
		db := c.OpenDatabase("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=synchronous(off)")
		const schema = "CREATE TABLE orders (id TEXT PRIMARY KEY); CREATE TABLE outbox (id TEXT)"
		if _, err := db.ExecContext(c.Context(), schema); err != nil {
			t.Fatal(err)
		}
		var mails sync.Map
		c.Serve("mail", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { mails.Store(r.URL.Path, true) }))
		c.CreateTopic("orders", 1, "mail")
		run(c, db)
		c.AwaitAcked("orders/mail")
		for i := range testOrders {
			if _, ok := mails.Load(fmt.Sprint("/order-", i)); !ok {
				losing++
				return
			}
		}
	})
	return losing
}

func startMailer(c *apptest.Cluster, db *apptest.Database, handle orderHandler) {
	c.Start("mailer", func(ctx context.Context, p *apptest.Process) error {
		s := shop{p.DB(db), p.HTTPClient()}
		orders, err := p.Client().Subscribe(ctx, "orders/mail")
		if err != nil {
			return err
		}
		return orders.Run(ctx, func(ctx context.Context, m *client.Message) error {
			return handle(s, ctx, string(m.Payload))
		})
	})
}

type serviceCase struct {
	name      string
	handle    orderHandler
	losesWork bool
}

func (s serviceCase) check(t *testing.T, losing int) {
	t.Helper()
	t.Logf("%d of 5 seeds lost a mail", losing)
	if (losing > 0) != s.losesWork {
		t.Errorf("want a loss: %t", s.losesWork)
	}
}

func TestKillsFindLostMails(t *testing.T) {
	for _, service := range []serviceCase{
		{"claim, send, release on error", shop.claimSendRelease, true},
		{"record, send", shop.recordThenSend, true},
		{"send, record", shop.sendThenRecord, false},
	} {
		t.Run(service.name, func(t *testing.T) {
			service.check(t, countLosingSeeds(t, func(c *apptest.Cluster, db *apptest.Database) {
				startMailer(c, db, service.handle)
				c.StartFaults(apptest.CrashBeforeCall, apptest.CrashAfterCall, apptest.CrashBeforeCommit)
				for i := range testOrders {
					c.Publish("orders", "", fmt.Sprint("order-", i))
					time.Sleep(500 * time.Millisecond)
				}
			}))
		})
	}
}

func TestDefaultFaultsFindASeparateOutboxWrite(t *testing.T) {
	for _, service := range []serviceCase{
		{"two transactions", shop.orderThenOutbox, true},
		{"one transaction", shop.orderWithOutbox, false},
	} {
		t.Run(service.name, func(t *testing.T) {
			service.check(t, countLosingSeeds(t, func(c *apptest.Cluster, db *apptest.Database) {
				startOrderService(c, db, service.handle)
				startMailer(c, db, shop.sendMail)
				c.StartFaults()
				customer := shop{web: c.HTTPClient()}
				for i := range testOrders {
					for customer.post(c.Context(), fmt.Sprint("http://api/order-", i)) != nil {
						time.Sleep(time.Second)
					}
					time.Sleep(time.Second)
				}
				c.Heal()
				for !errors.Is(db.QueryRowContext(c.Context(), "SELECT id FROM outbox").Scan(new(string)), sql.ErrNoRows) {
					time.Sleep(time.Second)
				}
			}))
		})
	}
}

func startOrderService(c *apptest.Cluster, db *apptest.Database, handle orderHandler) {
	c.Start("api", func(_ context.Context, p *apptest.Process) error {
		s := shop{db: p.DB(db)}
		return http.Serve(p.Listen(80), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := handle(s, r.Context(), r.URL.Path[1:]); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}))
	})
	c.Start("relay", func(ctx context.Context, p *apptest.Process) error {
		return shop{db: p.DB(db)}.relay(ctx, p.Client())
	})
}
