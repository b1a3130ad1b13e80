package apptest

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"regexp"
	"strings"
)

var (
	selectStatement = regexp.MustCompile(`(?i)^\s*SELECT\b`)
	// transactionStatement matches those that sql.Tx would issue, for programs that write them out on a sql.Conn.
	transactionStatement = regexp.MustCompile(
		`(?i)^\s*(BEGIN|COMMIT|END|ROLLBACK)(\s+(DEFERRED|IMMEDIATE|EXCLUSIVE|TRANSACTION))*[\s;]*$`)
)

// executor is a sql.DB or a sql.Tx of the engine.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// databaseConn is a connection to a Database, and its transaction. It has the points of a process's statements.
// Package sql calls it from one goroutine at a time.
type databaseConn struct {
	database *Database
	process  *Process // nil for the test's handle

	inTransaction bool
	firstWrite    string // names the point of the transaction's commit; empty if it has only read
}

// statementName returns a statement up to its first digit, so that literal values do not make new points.
func statementName(query string) string {
	name := strings.Join(strings.Fields(query), " ")
	if digit := strings.IndexAny(name, "0123456789"); digit > 0 {
		return name[:digit]
	}
	return name
}

// run executes a statement, with its faults.
func (c *databaseConn) run(ctx context.Context, query string, execute func(executor) error) error {
	name := statementName(query)
	isWrite := !selectStatement.MatchString(query)
	if err := c.send(ctx); err != nil {
		return err
	}
	if isWrite && !c.inTransaction {
		return c.commitWithFaults(name, func() error { return c.writeAlone(ctx, execute) })
	}
	if err := c.failAt(DatabaseError, name); err != nil {
		return err
	}
	if isWrite {
		c.firstWrite = cmp.Or(c.firstWrite, name)
	}
	return c.withEngine(func() error {
		if c.inTransaction {
			return execute(c.database.tx)
		}
		return execute(c.database.engine)
	})
}

// send waits for the time that a statement needs to reach the database.
func (c *databaseConn) send(ctx context.Context) error {
	if c.process == nil {
		return nil
	}
	sleep(ctx, c.database.drawLatency())
	// Within a transaction, package sql holds a mutex that it also needs to close the transaction's rows.
	// A goroutine that stopped here would stop virtual time, so withEngine makes the statement fail instead.
	if !c.inTransaction {
		if err := c.process.stopIfDead(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// withEngine calls use, unless the process is dead.
func (c *databaseConn) withEngine(use func() error) error {
	c.database.mu.Lock()
	defer c.database.mu.Unlock()
	isRolledBack := c.inTransaction && c.database.owner != c
	if isRolledBack || (c.process != nil && c.process.isDead()) {
		return errProcessEnded
	}
	return use()
}

func (c *databaseConn) writeAlone(ctx context.Context, execute func(executor) error) error {
	if err := c.database.acquire(ctx); err != nil {
		return err
	}
	defer c.database.release()
	return c.withEngine(func() error { return execute(c.database.engine) })
}

// commitWithFaults surrounds a commit with its points.
func (c *databaseConn) commitWithFaults(name string, commit func() error) error {
	if c.process == nil {
		return commit()
	}
	if err := c.process.crashAt(CrashBeforeCommit, name); err != nil {
		return err
	}
	if err := c.process.failAt(FailedCommit, name); err != nil {
		return err
	}
	if err := commit(); err != nil {
		_ = c.process.stopIfDead() // the commit fails either way
		return err
	}
	if err := c.process.crashAt(CrashAfterCommit, name); err != nil {
		return err
	}
	return c.process.failAt(LostCommitResponse, name)
}

func (c *databaseConn) failAt(kind Fault, name string) error {
	if c.process == nil {
		return nil
	}
	return c.process.failAt(kind, name)
}

// BeginTx implements driver.ConnBeginTx. Transactions run one at a time, which satisfies every isolation level.
func (c *databaseConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if c.inTransaction {
		return nil, errors.New("the connection is in a transaction already")
	}
	d := c.database
	if err := c.send(ctx); err != nil {
		return nil, err
	}
	if err := d.acquire(ctx); err != nil {
		return nil, err
	}
	err := c.withEngine(func() (err error) {
		// Package sql calls Rollback when ctx ends.
		d.tx, err = d.engine.BeginTx(context.WithoutCancel(ctx), &sql.TxOptions{ReadOnly: options.ReadOnly})
		if err == nil {
			d.owner = c
		}
		return err
	})
	if err != nil {
		d.release()
		return nil, err
	}
	c.inTransaction = true
	c.firstWrite = ""
	return c, nil
}

// Commit implements driver.Tx.
func (c *databaseConn) Commit() error {
	if !c.inTransaction {
		return sql.ErrTxDone
	}
	defer func() { _ = c.Rollback() }() // if a fault has prevented the commit
	commit := func() error {
		return c.withEngine(func() error { return c.database.finish((*sql.Tx).Commit) })
	}
	if c.firstWrite == "" {
		return commit()
	}
	return c.commitWithFaults(c.firstWrite, commit)
}

// Rollback implements driver.Tx.
func (c *databaseConn) Rollback() error {
	d := c.database
	d.mu.Lock()
	defer d.mu.Unlock()
	c.inTransaction = false
	if d.owner != c {
		return nil
	}
	return d.finish((*sql.Tx).Rollback)
}

// ExecContext implements driver.ExecerContext.
func (c *databaseConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if match := transactionStatement.FindStringSubmatch(query); match != nil {
		return driver.ResultNoRows, c.control(ctx, strings.ToUpper(match[1]))
	}
	var result sql.Result
	err := c.run(ctx, query, func(engine executor) (err error) {
		result, err = engine.ExecContext(context.WithoutCancel(ctx), query, engineArguments(args)...)
		return err
	})
	return result, err
}

func (c *databaseConn) control(ctx context.Context, verb string) error {
	switch verb {
	case "BEGIN":
		_, err := c.BeginTx(ctx, driver.TxOptions{})
		return err
	case "ROLLBACK":
		return c.Rollback()
	}
	return c.Commit()
}

// QueryContext implements driver.QueryerContext.
func (c *databaseConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	var result *bufferedRows
	err := c.run(ctx, query, func(engine executor) error {
		rows, err := engine.QueryContext(context.WithoutCancel(ctx), query, engineArguments(args)...)
		if err != nil {
			return err
		}
		result, err = readRows(rows)
		return err
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

// Close implements driver.Conn.
func (c *databaseConn) Close() error { return c.Rollback() }
