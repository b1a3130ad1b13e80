// Package sqldialect has what sqlstore and outbox know about the SQL database of a client. It imports no driver.
package sqldialect

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

// Dialect is a kind of SQL database.
type Dialect uint8

// Dialects.
const (
	Other Dialect = iota
	PostgreSQL
	MySQL
	MariaDB
	SQLite
)

// Querier is a sql.DB, sql.Conn or sql.Tx.
type Querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

var mysqlVersion = regexp.MustCompile(`^\d+\.\d+\.\d+($|-)`)

// Detect asks the server, because drivers can be wrapped. No query fails on PostgreSQL, where that would abort
// a transaction.
func Detect(ctx context.Context, q Querier) (Dialect, error) {
	// The second pass keeps a passing failure from being taken for an unknown function.
	for range 2 {
		var version string
		if q.QueryRowContext(ctx, "SELECT version()").Scan(&version) == nil {
			return dialectOf(version), nil
		}
		if q.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version) == nil {
			return SQLite, nil
		}
		if err := q.QueryRowContext(ctx, "SELECT 1").Scan(new(int)); err != nil {
			return 0, fmt.Errorf("query the database: %w", err)
		}
	}
	return Other, nil
}

func dialectOf(version string) Dialect {
	switch {
	case strings.HasPrefix(version, "PostgreSQL"):
		return PostgreSQL
	case strings.Contains(version, "MariaDB"):
		return MariaDB
	case mysqlVersion.MatchString(version):
		return MySQL
	}
	return Other
}

// IsMySQL reports whether the database is MySQL or MariaDB.
func (d Dialect) IsMySQL() bool { return d == MySQL || d == MariaDB }

// Bind converts the placeholders of a statement from ? to the database's form.
func (d Dialect) Bind(statement string) string {
	if d != PostgreSQL {
		return statement
	}
	var b strings.Builder
	for i, part := range strings.Split(statement, "?") {
		if i > 0 {
			b.WriteString("$" + strconv.Itoa(i))
		}
		b.WriteString(part)
	}
	return b.String()
}

// ReadCommitted returns the options of a transaction that sees no uncommitted rows and locks no gaps.
func (d Dialect) ReadCommitted() *sql.TxOptions {
	if d == PostgreSQL || d.IsMySQL() {
		return &sql.TxOptions{Isolation: sql.LevelReadCommitted}
	}
	return nil
}

// List encodes integers as one argument for ListTable or DeleteListed. The statement's text is then the same for any
// number of them, which suits the drivers' caches of prepared statements.
func (d Dialect) List(values []int64) string {
	brackets := "[]"
	if d == PostgreSQL {
		brackets = "{}"
	}
	text := []byte{brackets[0]}
	for i, value := range values {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, value, 10)
	}
	return string(append(text, brackets[1]))
}

// ListTable returns the table list, with the column value, whose rows are a List argument.
func (d Dialect) ListTable() string {
	switch {
	case d == PostgreSQL:
		return "unnest(CAST(? AS bigint[])) AS list(value)"
	case d.IsMySQL():
		return "JSON_TABLE(?, '$[*]' COLUMNS (value BIGINT PATH '$')) AS list"
	}
	return "json_each(?) AS list"
}

// DeleteListed returns a statement that deletes the rows whose column is in a List argument. Conditions can be
// appended with AND. It does not wait for other rows, such as the uncommitted ones of other transactions.
func (d Dialect) DeleteListed(table, column string) string {
	switch {
	case d == PostgreSQL:
		return fmt.Sprintf("DELETE FROM %s WHERE %s = ANY(CAST(? AS bigint[]))", table, column)
	case d.IsMySQL():
		// With IN, InnoDB may scan the table or a range, and lock each row on the way.
		return fmt.Sprintf("DELETE %[1]s FROM %[2]s STRAIGHT_JOIN %[1]s FORCE INDEX (PRIMARY) WHERE %[3]s = list.value",
			table, d.ListTable(), column)
	}
	return fmt.Sprintf("DELETE FROM %s WHERE %s IN (SELECT value FROM %s)", table, column, d.ListTable())
}

var tableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)?$`)

// CheckTableName refuses a name that would need quotes.
func CheckTableName(name string) error {
	if !tableName.MatchString(name) {
		return fmt.Errorf("table %q: use letters, digits and _, with a schema before one dot", name)
	}
	return nil
}

// CreateTable runs a CREATE TABLE IF NOT EXISTS, and succeeds if the table exists. Several processes may call it at
// once, and the user need not be allowed to create tables.
func CreateTable(ctx context.Context, db *sql.DB, table, statement string) error {
	const tries = 5
	for try := 1; ; try++ {
		_, err := db.ExecContext(ctx, statement)
		// Despite IF NOT EXISTS, PostgreSQL fails all but one of the statements that run at once.
		if err == nil || hasTable(ctx, db, table) {
			return nil
		}
		if try == tries || !clientinfo.Sleep(ctx, 10*time.Millisecond<<try) {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
}

func hasTable(ctx context.Context, db *sql.DB, table string) bool {
	return errors.Is(db.QueryRowContext(ctx, "SELECT 1 FROM "+table+" WHERE 1 = 0").Scan(new(int)), sql.ErrNoRows)
}
