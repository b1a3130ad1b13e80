//go:build integration

package main

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tapedeck/tapedeck/disk"
	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/disk/objectstore/filestore"
	"github.com/tapedeck/tapedeck/disk/record"
	"github.com/tapedeck/tapedeck/node/live"
	"github.com/tapedeck/tapedeck/node/livetest"
)

// startShells starts three nodes with the topic orders, and returns a shell for each.
func startShells(t *testing.T, configure func(*live.Config)) (shells []shell) {
	t.Helper()
	t.Parallel()
	for _, address := range livetest.StartWith(t, 3, livetest.Options{Configure: configure}).Addresses() {
		shells = append(shells, shell{t, address})
	}
	shells[0].ok("", "topic create orders --partitions 1")
	shells[0].ok("", "cluster wait")
	return shells
}

type fillingDisk struct {
	disk.FS
	isFull *atomic.Bool
}

func (d fillingDisk) Free() (uint64, error) {
	if d.isFull.Load() {
		return 200 << 20, nil
	}
	return 100 << 30, nil
}

func TestIntegrationStatusSaysWhenLowDisksRefusePublishes(t *testing.T) {
	isFull := map[string]*atomic.Bool{"n1": {}, "n2": {}, "n3": {}}
	n1 := startShells(t, func(c *live.Config) { c.FS = fillingDisk{c.FS, isFull[string(c.ID)]} })[0]

	isFull["n3"].Store(true)
	if out := n1.await("cluster status", "DISK NEARLY FULL"); strings.Contains(out, "PUBLISHES FAIL") {
		t.Errorf("one low disk refuses nothing:\n%s", out)
	}
	n1.ok("a\n", "pub orders")

	isFull["n2"].Store(true)
	n1.await("cluster status", "PUBLISHES FAIL  orders/0", "on n2, n3, enlarge the disk")
	n1.ok("", "topic get orders", "PUBLISHES FAIL")
	if out, code := n1.run("b\n", "pub", "orders", "--timeout", "1s"); code == 0 {
		t.Errorf("a publish has succeeded:\n%s", out)
	}
}

// stallingEngine has a journal whose syncs wait while stall is locked.
type stallingEngine struct {
	record.Engine
	stall *sync.RWMutex
}

func (e stallingEngine) Open() (disk.Journal, error) {
	journal, err := e.Engine.Open()
	return stallingJournal{journal, e.stall}, err
}

type stallingJournal struct {
	disk.Journal
	stall *sync.RWMutex
}

func (j stallingJournal) Sync() error {
	j.stall.RLock()
	defer j.stall.RUnlock()
	return j.Journal.Sync()
}

func TestIntegrationStatusNamesAStalledDisk(t *testing.T) {
	var stall sync.RWMutex
	shells := startShells(t, func(c *live.Config) {
		if c.ID == "n3" {
			c.Journal = stallingEngine{c.Journal, &stall}
		}
	})
	stall.Lock()
	defer stall.Unlock()
	shells[0].ok("a\n", "pub orders")
	for _, s := range shells {
		out := s.await("cluster status", "No write completes on n3")
		out += s.ok("", "node list", "DISK STALLED")
		waited, _ := s.run("", "cluster", "wait", "--within", "2s")
		if !strings.Contains(waited, "the disk of n3 has stalled") {
			t.Errorf("cluster wait says:\n%s", waited)
		}
		if out += waited; strings.Contains(out, "NOT REACHABLE") || strings.Contains(out, "cannot reach") {
			t.Errorf("the network is blamed:\n%s", out)
		}
	}
}

type failingStore struct {
	objectstore.Store
	failsReads, failsWrites *atomic.Bool
}

var errStoreDown = errors.New("the store is down")

func (s failingStore) Get(key string, offset int64, buf []byte) (int, error) {
	if s.failsReads.Load() {
		return 0, errStoreDown
	}
	return s.Store.Get(key, offset, buf)
}

func (s failingStore) Put(key string, body io.ReadSeeker, size int64) error {
	if s.failsWrites.Load() {
		return errStoreDown
	}
	return s.Store.Put(key, body, size)
}

func TestIntegrationStatusNamesEveryNodeWhoseObjectStoreFails(t *testing.T) {
	for name, failsReads := range map[string]bool{"down": true, "read-only": false} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			var reads, writes atomic.Bool
			n1 := startShells(t, func(c *live.Config) {
				store, err := filestore.Open(dir, 16)
				if err != nil {
					t.Fatal(err)
				}
				c.ObjectStore = failingStore{store, &reads, &writes}
			})[0]
			awaitTrue(t, "the store works", func() bool {
				markers, _ := filepath.Glob(filepath.Join(dir, "*", "marker"))
				return len(markers) > 0 && !strings.Contains(n1.ok("", "cluster status"), "OBJECT STORE")
			})
			reads.Store(failsReads)
			writes.Store(true)
			n1.await("cluster status", "OBJECT STORE  It fails on n1, n2, n3")
		})
	}
}
