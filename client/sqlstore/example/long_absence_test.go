package main

import (
	"context"
	"database/sql"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/testkit/memdisk"
	"github.com/tapedeck/tapedeck/internal/testkit/memnet"
	"github.com/tapedeck/tapedeck/node/live"
)

// withNode runs steps beside a node in virtual time. Unlike with apptest, nothing runs between two calls, so a week
// passes at once.
func (f *fixture) withNode(disk *memdisk.Disk, steps func()) {
	const address = "n1:7070"
	network := memnet.New(func() time.Duration { return time.Millisecond })
	host, app := network.Process("n1"), network.Process("app")
	defer host.Kill()
	defer app.Kill()
	files, journal := disk.Open()
	node, err := live.Start(live.Config{ID: "n1", Peers: []model.Node{{ID: "n1", Address: address}}, FS: files,
		Journal: journal, Listener: host.Listen("7070"), Dial: host.Dial, Log: slog.New(slog.DiscardHandler)})
	f.must(err)
	defer func() { f.must(node.Stop(context.WithoutCancel(f.ctx))) }()
	f.must(node.WaitReady(f.ctx))
	f.c, err = client.New(client.Config{Addresses: []string{address}, Dial: app.Dial})
	f.must(err)
	defer f.c.Close()
	steps()
}

// Meanwhile the partitions forget the producer, and the topic gains partitions.
func TestRelayReturnsAfterAWeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{engine: sqliteEngine, t: t, ctx: t.Context()}
		var err error
		f.db, err = sql.Open("sqlite", sqliteEngine.create(t))
		f.must(err)
		defer func() { _ = f.db.Close() }()
		f.db.SetMaxOpenConns(1) // a second connection would wait for SQLite's lock in real time
		disk := memdisk.New(rand.New(rand.NewPCG(1, 1)))
		f.withNode(disk, func() {
			f.createTopic("orders", 2)
			f.publishWithoutDeleting("a", "b", "c", "d", "e", "f")
		})
		time.Sleep(model.ProducerExpiry + 24*time.Hour)
		f.withNode(disk, func() {
			time.Sleep(5 * time.Minute)
			_, err := f.c.UpdateTopic(f.ctx,
				&tapedeckv1.UpdateTopicRequest{Topic: "orders", Partitions: new(uint32(5)), Force: true})
			f.must(err)
			box, _ := f.openOutbox()
			f.enqueue(box, "orders", "a")
			defer f.relay(box)()
			f.awaitRows(0)
			if n := f.stored(); n != 7 {
				t.Errorf("%d messages were stored, want 7", n)
			}
		})
	})
}
