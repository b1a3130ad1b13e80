package probe

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

//go:linkname hooks github.com/tapedeck/tapedeck/sim/apptest.runtimeHooks
var hooks struct {
	beginProcess func() unsafe.Pointer
	tryKill      func(process unsafe.Pointer) bool
}

// runAndKill kills a process a second after its start. It has one goroutine for each function.
func runAndKill(functions ...func()) {
	var process unsafe.Pointer
	go func() {
		process = hooks.beginProcess()
		for _, f := range functions {
			go f()
		}
	}()
	time.Sleep(time.Second)
	for !hooks.tryKill(process) {
		time.Sleep(time.Nanosecond)
	}
}

func TestKillStopsAllCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		shared := make(chan int, 1)
		var group sync.WaitGroup
		group.Add(1)
		after := func(name string, wait func()) func() {
			return func() {
				defer t.Errorf("a deferred call ran after %s", name)
				wait()
			}
		}
		runAndKill(
			after("a sleep", func() { time.Sleep(time.Minute) }),
			after("a context", func() { <-ctx.Done() }),
			after("a receive", func() { <-shared }),
			after("a WaitGroup", group.Wait),
			after("a ticker", func() {
				for range time.Tick(time.Second) {
				}
			}),
			func() { time.AfterFunc(time.Minute, func() { t.Error("a timer fired") }) },
			func() { time.AfterFunc(time.Millisecond, after("a callback", func() { time.Sleep(time.Minute) })) },
			func() { context.AfterFunc(ctx, func() { t.Error("a context's callback ran") }) },
		)
		cancel()
		group.Done()
		shared <- 1
		time.Sleep(time.Hour)
		if len(shared) != 1 {
			t.Error("a killed goroutine took a value")
		}
	})
}

func TestKillReleasesMutexes(t *testing.T) {
	var shared sync.RWMutex
	for _, locks := range [][]sync.Locker{{new(sync.Mutex)}, {&shared, shared.RLocker()}} {
		synctest.Test(t, func(t *testing.T) {
			var holders []func()
			for i := range 4 {
				holders = append(holders, func() {
					start := time.Now()
					locks[i%len(locks)].Lock()
					defer locks[i%len(locks)].Unlock()
					if time.Since(start) >= time.Second {
						t.Error("a killed goroutine entered the critical section")
					}
					time.Sleep(time.Minute)
				})
			}
			runAndKill(holders...)
			var successors sync.WaitGroup
			for range 3 {
				successors.Go(func() {
					locks[0].Lock()
					defer locks[0].Unlock()
					time.Sleep(time.Second)
				})
			}
			successors.Wait()
		})
	}
}

// slowDatabase is a driver whose queries are instant, and whose other statements take a minute.
type slowDatabase struct{ driver.Connector }

func (d slowDatabase) Connect(context.Context) (driver.Conn, error) { return d, nil }
func (d slowDatabase) Begin() (driver.Tx, error)                    { return d, nil }
func (d slowDatabase) Prepare(string) (driver.Stmt, error)          { return d, nil }
func (d slowDatabase) Query([]driver.Value) (driver.Rows, error)    { return d, nil }
func (slowDatabase) Commit() error                                  { return errors.New("unexpected commit") }
func (slowDatabase) Rollback() error                                { return nil }
func (slowDatabase) Close() error                                   { return nil }
func (slowDatabase) NumInput() int                                  { return 0 }
func (slowDatabase) Columns() []string                              { return nil }
func (slowDatabase) Next([]driver.Value) error                      { return io.EOF }
func (slowDatabase) Exec([]driver.Value) (driver.Result, error) {
	time.Sleep(time.Minute)
	return driver.ResultNoRows, nil
}

func TestKillReturnsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sql.OpenDB(slowDatabase{})
		defer func() { _ = db.Close() }()
		db.SetMaxOpenConns(1)
		for _, use := range []func(){
			func() { _, _ = db.Begin() },
			func() { _, _ = db.Query("") },
			func() { _, _ = db.Conn(t.Context()) },
			func() { tx, _ := db.Begin(); _, _ = tx.Query("") },
			func() { tx, _ := db.Begin(); _, _ = tx.Exec("") },
		} {
			runAndKill(use, use, use) // two of them wait for the connection
			if err := db.Ping(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
