package apptest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
)

// This file has the parts of a database/sql driver that inject no faults.

// databaseConnector opens the connections of one handle.
type databaseConnector struct {
	database *Database
	process  *Process // nil for the test's handle
}

// Connect implements driver.Connector.
func (c databaseConnector) Connect(context.Context) (driver.Conn, error) {
	return &databaseConn{database: c.database, process: c.process}, nil
}

// Driver implements driver.Connector. It returns the real driver, from which libraries infer the SQL dialect.
func (c databaseConnector) Driver() driver.Driver { return c.database.engine.Driver() }

// Begin implements driver.Conn.
func (c *databaseConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

// Prepare implements driver.Conn. The engine sees the statement only when it is executed.
func (c *databaseConn) Prepare(query string) (driver.Stmt, error) { return statement{c, query}, nil }

// CheckNamedValue implements driver.NamedValueChecker. It leaves all conversions to the engine.
func (*databaseConn) CheckNamedValue(*driver.NamedValue) error { return nil }

func engineArguments(args []driver.NamedValue) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		values[i] = sql.Named(arg.Name, arg.Value) // without a name, it is positional
	}
	return values
}

// statement implements driver.Stmt. Package sql uses only its methods with a context.
type statement struct {
	conn  *databaseConn
	query string
}

func (statement) Close() error                               { return nil }
func (statement) NumInput() int                              { return -1 }
func (statement) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (statement) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

func (s statement) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.query, args)
}

func (s statement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.query, args)
}

// bufferedRows implements driver.Rows. An open cursor of the engine would hold its locks while virtual time passes.
type bufferedRows struct {
	columns []*sql.ColumnType
	rows    [][]any
}

// readRows reads and closes rows.
func readRows(rows *sql.Rows) (*bufferedRows, error) {
	defer func() { _ = rows.Close() }()
	columns, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	result := &bufferedRows{columns: columns}
	for rows.Next() {
		values := make([]any, len(columns))
		targets := make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		result.rows = append(result.rows, values)
	}
	return result, rows.Err()
}

func (r *bufferedRows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, column := range r.columns {
		names[i] = column.Name()
	}
	return names
}

func (r *bufferedRows) ColumnTypeDatabaseTypeName(i int) string {
	return r.columns[i].DatabaseTypeName()
}

func (r *bufferedRows) Next(values []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	for i, value := range r.rows[0] {
		values[i] = value
	}
	r.rows = r.rows[1:]
	return nil
}

func (*bufferedRows) Close() error { return nil }
