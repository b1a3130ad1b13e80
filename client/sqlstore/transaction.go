package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

// errConnectionLost marks the error of a transaction whose connection no longer works.
var errConnectionLost = errors.New("the connection to the database was lost")

// commitError is the failure of COMMIT.
type commitError struct{ error }

func (e commitError) Unwrap() error { return e.error }

// transaction is a sql.Tx that the server ends if the process freezes.
//
// On PostgreSQL its settings are local to it, so they work through a pooler in transaction mode. MySQL has only
// settings of the session, which are restored before the connection returns to the pool.
type transaction struct {
	*sql.Tx

	sql  *statements
	conn *sql.Conn

	// These are set on PostgreSQL.
	lockTimeout string // the user's setting
	hasSnapshot bool   // the isolation level is above READ COMMITTED
}

// transact runs work in a transaction, and commits unless it fails.
func (s *Store) transact(ctx context.Context, options *sql.TxOptions, maxIdle time.Duration,
	work func(*transaction) error,
) error {
	statements, err := s.statements(ctx, s.db)
	if err != nil {
		return err
	}
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	defer func() { _ = conn.Close() }()
	t := &transaction{sql: statements, conn: conn}
	idleSeconds := int64(math.Ceil(maxIdle.Seconds()))
	if statements.dialect.IsMySQL() {
		defer t.restoreSession(ctx)
	}
	err = t.run(ctx, options, idleSeconds, work)
	// Drivers report a broken connection in many ways, and a handler may replace their errors.
	if err != nil && ctx.Err() == nil && conn.PingContext(ctx) != nil {
		t.discardConnection()
		return fmt.Errorf("%w, or the transaction was idle for more than Config.IdleTimeout (%v): %w",
			errConnectionLost, s.cfg.IdleTimeout, err)
	}
	return err
}

func (t *transaction) run(ctx context.Context, options *sql.TxOptions, idleSeconds int64,
	work func(*transaction) error,
) error {
	var err error
	t.Tx, err = t.conn.BeginTx(ctx, options)
	if err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	defer func() { _ = t.Rollback() }() // after a commit it does nothing
	if err := t.limitIdleTime(ctx, idleSeconds); err != nil {
		return fmt.Errorf("set the timeouts of the transaction: %w", err)
	}
	if err := work(t); err != nil {
		return err
	}
	if err := t.Commit(); err != nil {
		return commitError{fmt.Errorf("commit: %w", err)}
	}
	return nil
}

func (t *transaction) limitIdleTime(ctx context.Context, seconds int64) error {
	text := strconv.FormatInt(seconds, 10)
	switch dialect := t.sql.dialect; {
	case dialect == sqldialect.PostgreSQL:
		const query = `SELECT set_config('idle_in_transaction_session_timeout', $1, true), current_setting('lock_timeout'),
			current_setting('transaction_isolation') IN ('repeatable read', 'serializable')`
		return t.QueryRowContext(ctx, query, text+"s").Scan(new(string), &t.lockTimeout, &t.hasSnapshot)
	case dialect.IsMySQL():
		return t.exec(ctx, "SET @tapedeck_idle = @@session.wait_timeout, "+
			"@tapedeck_lock = @@session.innodb_lock_wait_timeout, SESSION wait_timeout = "+text)
	}
	return nil
}

// restoreSession undoes limitIdleTime and withoutWaiting on MySQL.
func (t *transaction) restoreSession(ctx context.Context) {
	const restore = "SET SESSION wait_timeout = @tapedeck_idle, innodb_lock_wait_timeout = @tapedeck_lock"
	if _, err := t.conn.ExecContext(ctx, restore); err != nil {
		t.discardConnection()
	}
}

func (t *transaction) discardConnection() {
	_ = t.conn.Raw(func(any) error { return driver.ErrBadConn })
}

// withoutWaiting runs statements that fail with errLocked if another transaction holds their rows.
func (t *transaction) withoutWaiting(ctx context.Context, work func() error) error {
	var limit, restore string
	var restoreArgs []any
	switch t.sql.dialect {
	case sqldialect.PostgreSQL:
		limit = "SET LOCAL lock_timeout = '10ms'" // 0 would mean no limit
		restore = "SELECT set_config('lock_timeout', $1, true)"
		restoreArgs = []any{t.lockTimeout}
	case sqldialect.MariaDB:
		limit = "SET SESSION innodb_lock_wait_timeout = 0"
		restore = "SET SESSION innodb_lock_wait_timeout = @tapedeck_lock"
	case sqldialect.MySQL:
		limit = "SET SESSION innodb_lock_wait_timeout = 1" // its minimum, in seconds
		restore = "SET SESSION innodb_lock_wait_timeout = @tapedeck_lock"
	case sqldialect.SQLite, sqldialect.Other:
		return work()
	}
	if err := t.exec(ctx, limit); err != nil {
		return fmt.Errorf("set the lock timeout: %w", err)
	}
	if err := work(); classify(err) == classLockTimeout {
		return errLocked
	} else if err != nil {
		return err
	}
	if err := t.exec(ctx, restore, restoreArgs...); err != nil {
		return fmt.Errorf("restore the lock timeout: %w", err)
	}
	return nil
}

// guardRollback runs handlers, and fails if they have hidden the end of the transaction. After a deadlock, MySQL
// rolls it back and lets COMMIT succeed.
func (t *transaction) guardRollback(ctx context.Context, handlers func() error) error {
	if !t.sql.dialect.IsMySQL() {
		return handlers()
	}
	if err := t.exec(ctx, "SAVEPOINT tapedeck"); err != nil {
		return fmt.Errorf("set a savepoint: %w", err)
	}
	if err := handlers(); err != nil {
		return err
	}
	if err := t.exec(ctx, "RELEASE SAVEPOINT tapedeck"); err != nil {
		return commitError{fmt.Errorf("the transaction has ended inside the handler, by an ignored error or DDL: %w", err)}
	}
	return nil
}

func (t *transaction) exec(ctx context.Context, statement string, args ...any) error {
	_, err := t.ExecContext(ctx, statement, args...)
	return err
}
