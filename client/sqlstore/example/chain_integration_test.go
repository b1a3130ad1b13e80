//go:build integration && linux

package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/node/livetest"
)

var orderCount = flag.Int("orders", 2000, "orders of TestIntegrationOrdersThroughKills; a multiple of 200")

// asProgram makes the test binary run the example's main.
const asProgram = "TAPEDECK_EXAMPLE_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	m.Run()
}

// chain is the guide's program on three nodes and PostgreSQL.
type chain struct {
	*fixture // of the shop's database

	cluster  *livetest.Cluster
	postgres *postgresServer
	books    *sql.DB
	api      string
	programs map[string][]*server // by role
	placed   atomic.Int64
}

func startRealChain(t *testing.T) *chain {
	t.Helper()
	c := &chain{fixture: &fixture{t: t, ctx: t.Context()}, programs: map[string][]*server{}}
	c.cluster, c.postgres = livetest.Start(t, 3), startPostgres(t)
	c.api, _ = reserveAddress(t)
	var err error
	c.c, err = client.New(client.Config{Addresses: c.cluster.Addresses()})
	c.must(err)
	t.Cleanup(c.c.Close)
	_, err = c.c.CreateTopic(c.ctx, &tapedeckv1.CreateTopicRequest{Name: "orders", Partitions: 8})
	c.must(err)
	_, err = c.c.CreateSubscription(c.ctx, &tapedeckv1.CreateSubscriptionRequest{Topic: "orders", Name: "books"})
	c.must(err)
	e := c.postgres.engine("pgx", "pgx", c.postgres.address, "")
	shop, books := e.create(t), e.create(t)
	c.db, c.books = c.postgres.awaitDatabase("pgx", shop), c.postgres.awaitDatabase("pgx", books)
	c.exec(shopSchema)
	_, err = c.books.ExecContext(c.ctx, booksSchema)
	c.must(err)
	program, err := os.Executable()
	c.must(err)
	for i, role := range []string{"api", "relay", "relay", "books", "books"} {
		s, database := newServer(t), shop
		if role == "books" {
			database = books
		}
		s.user, s.env = nil, []string{asProgram + "=1"}
		s.command = []string{program, "-server", c.cluster.Addresses()[i%3], "-db", database, "-listen", c.api, role}
		s.start()
		c.programs[role] = append(c.programs[role], s)
	}
	return c
}

// superviseUntil starts the programs that have exited, until a condition holds.
func (c *chain) superviseUntil(what string, isDone func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); !isDone(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
		for _, programs := range c.programs {
			for _, s := range programs {
				if s.hasExited() {
					s.start()
				}
			}
		}
	}
}

// booked is 0 while the database does not respond.
func (c *chain) booked() (n int64) {
	_ = c.books.QueryRowContext(c.ctx, "SELECT COUNT(*) FROM ledger").Scan(&n)
	return n
}

// kill ends the programs of a role, a node or the database.
func (c *chain) kill(victim string) {
	switch victim {
	case "database":
		c.postgres.kill()
		c.postgres.restart()
	case "n1", "n2", "n3":
		c.must(c.cluster.Kill(victim))
		killedAt := time.Now()
		c.superviseUntil("the node's downtime", func() bool { return time.Since(killedAt) > 2*time.Second })
		c.must(c.cluster.Restart(victim))
	default:
		for _, s := range c.programs[victim] {
			s.kill()
		}
	}
}

// placeOrders places the orders of some customers, each after a permit. It repeats a request until it succeeds.
func (c *chain) placeOrders(ctx context.Context, permits <-chan struct{}, firstCustomer, customers, lines int) {
	web := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
	defer web.CloseIdleConnections()
	for i := range customers * lines {
		select {
		case <-permits:
		case <-ctx.Done():
			return
		}
		o := nthOrder(firstCustomer+i%customers, 1+i/customers)
		for postOrder(ctx, web, c.api, o) != nil && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		c.placed.Add(1)
	}
}

func TestIntegrationOrdersThroughKills(t *testing.T) {
	const clients, customersEach = 8, 25
	total := *orderCount
	if total <= 0 || total%(clients*customersEach) != 0 {
		t.Fatalf("-orders must be a multiple of %d", clients*customersEach)
	}
	c := startRealChain(t)
	permits := make(chan struct{}, total)
	c.background(func(ctx context.Context) {
		var running sync.WaitGroup
		for i := range clients {
			running.Go(func() { c.placeOrders(ctx, permits, i*customersEach, customersEach, total/clients/customersEach) })
		}
		running.Wait()
	})

	var victims []string
	for round := range min(1+total/20_000, 6) {
		victims = append(victims, "api", "relay", "books", fmt.Sprint("n", 1+round%3), "database")
	}
	// Each kill comes while the first of a share of the orders are being booked, and the others are on their way.
	permitted := 0
	for i, victim := range victims {
		before := int64(permitted)
		for ; permitted < total*(i+1)/len(victims); permitted++ {
			permits <- struct{}{}
		}
		c.superviseUntil("new bookings", func() bool { return c.booked() > before })
		t.Logf("killing %s at %d placed and %d booked orders", victim, c.placed.Load(), c.booked())
		c.kill(victim)
	}
	c.superviseUntil("the orders", func() bool { return c.placed.Load() == int64(total) && c.booked() >= int64(total) })
	c.superviseUntil("the outbox", func() bool { return c.count("tapedeck_outbox") == 0 })
	c.awaitAcked()
	checkLedger(c.ctx, t, c.books, total)
	if n := c.stored(); n != uint64(total) {
		t.Errorf("the topic has %d messages, want %d", n, total)
	}
}
