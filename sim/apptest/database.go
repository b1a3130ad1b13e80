package apptest

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// lockTimeout is how long a write waits for another transaction. It exceeds the longest fault.
const lockTimeout = time.Minute

var errLocked = errors.New("the database is locked: another transaction has been open for a minute")

// Database is a SQL database that the programs share, as they would share a server. It runs one transaction or
// write at a time. A SELECT outside a transaction does not wait, and sees only committed data.
// Each statement of a program takes up to 2 ms of virtual time.
//
// The embedded DB is the test's own handle, which no fault affects. A program gets its handle from Process.DB.
type Database struct {
	*sql.DB

	engine *sql.DB       // of the real driver
	lock   chan struct{} // has a value during a transaction or write

	// mu serializes the calls of the engine, which would wait for its own locks in real time.
	// It also guards the fields below. No virtual time passes while it is held.
	mu      sync.Mutex
	latency *rand.Rand
	owner   *databaseConn // of the open transaction, or nil
	tx      *sql.Tx
}

// OpenDatabase opens a database with the arguments of sql.Open, and closes it at the end of the test.
// The driver must open no socket, and all its connections must see the same data, as with modernc.org/sqlite
// and a file in t.TempDir.
func (c *Cluster) OpenDatabase(driverName, dataSourceName string) *Database {
	c.t.Helper()
	engine, err := sql.Open(driverName, dataSourceName)
	if err != nil {
		c.t.Fatalf("open the database: %v", err)
	}
	d := &Database{
		engine:  engine,
		lock:    make(chan struct{}, 1),
		latency: c.random(streamDatabases + uint64(c.databases)),
	}
	d.DB = sql.OpenDB(databaseConnector{database: d})
	c.databases++
	// This runs before the removal of a t.TempDir that holds the database.
	c.t.Cleanup(func() {
		c.workers.Wait()
		d.close()
	})
	if err := engine.PingContext(c.ctx); err != nil {
		c.t.Fatalf("open the database: %v", err)
	}
	return d
}

// DB returns a new handle of a database for the process. Faults kill the process before and after its commits,
// make statements fail, and lose the results of commits. A write outside a transaction counts as a commit.
// The end of the process rolls back its transaction and closes the handle.
func (p *Process) DB(d *Database) *sql.DB {
	handle := sql.OpenDB(databaseConnector{d, p})
	p.atEnd(func() {
		d.mu.Lock()
		if d.owner != nil && d.owner.process == p {
			_ = d.finish((*sql.Tx).Rollback) // nobody waits for the result
		}
		d.mu.Unlock()
		_ = handle.Close()
	})
	return handle
}

func (d *Database) close() {
	_ = d.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owner != nil {
		_ = d.finish((*sql.Tx).Rollback)
	}
	_ = d.engine.Close()
}

func (d *Database) drawLatency() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return between(d.latency, 200*time.Microsecond, 2*time.Millisecond)
}

// acquire takes the lock.
func (d *Database) acquire(ctx context.Context) error {
	select {
	case d.lock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(lockTimeout):
		return errLocked
	}
}

func (d *Database) release() { <-d.lock }

// finish commits or rolls back the open transaction. It requires d.mu.
func (d *Database) finish(end func(*sql.Tx) error) error {
	err := end(d.tx)
	d.owner = nil
	d.tx = nil
	d.release()
	return err
}
