package outbox

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/batch"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

// statementTimeout ends a statement of the relay on a connection that hangs.
const statementTimeout = time.Minute

// tables is the two tables of an outbox. Their columns, and the JSON in them, are a stored format.
type tables struct {
	db      *sql.DB
	dialect sqldialect.Dialect
	name    string

	insert, oldestAge string
}

// columnTypes is what the dialects' schemas differ in.
type columnTypes struct {
	id, name, bytes, text, options string
	nowMillis                      string // an expression for the Unix time
}

func columnTypesOf(dialect sqldialect.Dialect) (columnTypes, error) {
	switch {
	case dialect == sqldialect.PostgreSQL:
		return columnTypes{id: "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY", name: "TEXT", bytes: "BYTEA", text: "TEXT",
			nowMillis: "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)"}, nil
	case dialect.IsMySQL():
		// Binary types compare exactly, whatever the collation and character set.
		return columnTypes{id: "BIGINT AUTO_INCREMENT PRIMARY KEY", name: "VARBINARY(400)", bytes: "LONGBLOB",
			text: "LONGBLOB", options: " ENGINE=InnoDB",
			nowMillis: "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000)"}, nil
	case dialect == sqldialect.SQLite:
		// Without AUTOINCREMENT, a new row could get the ID of a published one.
		return columnTypes{id: "INTEGER PRIMARY KEY AUTOINCREMENT", name: "TEXT", bytes: "BLOB", text: "TEXT",
			nowMillis: "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"}, nil
	}
	return columnTypes{}, errors.New("an outbox requires PostgreSQL, MySQL, MariaDB or SQLite")
}

func openTables(ctx context.Context, db *sql.DB, name string) (*tables, error) {
	if err := sqldialect.CheckTableName(name); err != nil {
		return nil, err
	}
	dialect, err := sqldialect.Detect(ctx, db)
	if err != nil {
		return nil, err
	}
	types, err := columnTypesOf(dialect)
	if err != nil {
		return nil, err
	}
	t := &tables{
		db: db, dialect: dialect, name: name,
		insert: dialect.Bind("INSERT INTO " + name + " (topic, message_key, payload, attributes, event_time_ns, " +
			"enqueued_at_ms) VALUES (?, ?, ?, ?, ?, " + types.nowMillis + ")"),
		oldestAge: "SELECT " + types.nowMillis + " - enqueued_at_ms FROM " + name + " ORDER BY id LIMIT 1",
	}
	messages := fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %[1]s (
	id %[2]s,
	topic %[3]s NOT NULL,
	message_key %[4]s,
	payload %[4]s,
	attributes %[5]s,
	event_time_ns BIGINT NOT NULL,
	enqueued_at_ms BIGINT NOT NULL
)%[6]s`, name, types.id, types.name, types.bytes, types.text, types.options)
	if err := sqldialect.CreateTable(ctx, db, name, messages); err != nil {
		return nil, err
	}
	relay := fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s (
	id INTEGER PRIMARY KEY,
	producer %s NOT NULL,
	owner BIGINT NOT NULL,
	token BIGINT NOT NULL,
	batches %s NOT NULL
)%s`, t.relayTable(), types.name, types.text, types.options)
	if err := sqldialect.CreateTable(ctx, db, t.relayTable(), relay); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *tables) relayTable() string { return t.name + "_relay" }

// row is a message in the outbox.
type row struct {
	id      int64
	topic   string
	message batch.Message
	err     error // why the row is not a message, as after an edit
}

// page is the first rows of a query.
type page struct {
	rows  []row
	isCut bool // by maxRoundBytes
}

const selectRows = "SELECT o.id, o.topic, o.message_key, o.payload, o.attributes, o.event_time_ns FROM "

// readAfter returns the oldest rows after an ID that meet a condition.
func (t *tables) readAfter(ctx context.Context, id int64, c condition, limit int) (page, error) {
	query := selectRows + t.name + " o WHERE id > ?" + c.text + " ORDER BY id LIMIT ?"
	return t.readRows(ctx, query, slices.Concat([]any{id}, c.args, []any{limit}), maxRoundBytes)
}

// readListed returns those of the rows that still exist.
func (t *tables) readListed(ctx context.Context, ids []int64) ([]row, error) {
	query := selectRows + t.dialect.ListTable() + " JOIN " + t.name + " o ON o.id = list.value ORDER BY o.id"
	found, err := t.readRows(ctx, query, []any{t.dialect.List(ids)}, 0)
	return found.rows, err
}

// readRows returns at least one row if there is any. A maxBytes of 0 is no limit.
func (t *tables) readRows(ctx context.Context, query string, args []any, maxBytes int) (page, error) {
	var found page
	err := t.query(ctx, query, args, func(result *sql.Rows) error {
		bytes := 0
		for result.Next() {
			r, err := scanRow(result)
			if err != nil {
				return err
			}
			bytes += r.message.Size() + batch.TableEntry
			if maxBytes > 0 && bytes > maxBytes && len(found.rows) > 0 {
				found.isCut = true
				return nil
			}
			found.rows = append(found.rows, r)
		}
		return nil
	})
	if err != nil {
		return page{}, fmt.Errorf("read %s: %w", t.name, err)
	}
	return found, nil
}

func scanRow(result *sql.Rows) (row, error) {
	var r row
	var attributes sql.RawBytes
	var eventTime int64
	if err := result.Scan(&r.id, &r.topic, &r.message.Key, &r.message.Payload, &attributes, &eventTime); err != nil {
		return row{}, err
	}
	r.message.EventTime = model.Wall(eventTime)
	if len(attributes) == 0 {
		return r, nil
	}
	var byName map[string]string
	if err := json.Unmarshal(attributes, &byName); err != nil {
		r.err = fmt.Errorf("the attributes are not a JSON object of strings: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		r.message.Attributes = append(r.message.Attributes, batch.Attribute{Name: name, Value: byName[name]})
	}
	return r, nil
}

// query runs a SELECT that sees only committed rows.
func (t *tables) query(ctx context.Context, query string, args []any, scan func(*sql.Rows) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	var q sqldialect.Querier = t.db
	if t.dialect.IsMySQL() {
		// The session's default may be READ UNCOMMITTED. This transaction locks no row.
		tx, err := t.db.BeginTx(ctx, t.dialect.ReadCommitted())
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		q = tx
	}
	result, err := q.QueryContext(ctx, t.dialect.Bind(query), args...)
	if err != nil {
		return err
	}
	defer func() { _ = result.Close() }()
	return errors.Join(scan(result), result.Err())
}

// exec runs a statement in a transaction of its own, and returns the number of changed rows.
func (t *tables) exec(ctx context.Context, statement string, args ...any) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	result, err := t.db.ExecContext(ctx, t.dialect.Bind(statement), args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (t *tables) deleteRows(ctx context.Context, ids []int64) error {
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids) // two relays then lock the rows in the same order
	if _, err := t.exec(ctx, t.dialect.DeleteListed(t.name, "id"), t.dialect.List(ids)); err != nil {
		return fmt.Errorf("delete the published rows of %s: %w", t.name, err)
	}
	return nil
}

// relayState is the row of the relay table.
type relayState struct {
	producer string // the name that all relays open
	owner    int64  // the active relay, or 0
	token    int64  // random, and new with each change; unlike a counter, it does not repeat after a restore
	batches  []*recordedBatch
}

// errReplaced means that another relay has taken over.
var errReplaced = errors.New("another relay is active")

// readState inserts the row if it is missing.
func (t *tables) readState(ctx context.Context) (relayState, error) {
	var state relayState
	var batches []byte
	query := "SELECT producer, owner, token, batches FROM " + t.relayTable() + " WHERE id = 1"
	err := t.query(ctx, query, nil, func(result *sql.Rows) error {
		if !result.Next() {
			return nil
		}
		if err := result.Scan(&state.producer, &state.owner, &state.token, &batches); err != nil {
			return err
		}
		return json.Unmarshal(batches, &state.batches)
	})
	if err != nil {
		return relayState{}, fmt.Errorf("read %s: %w", t.relayTable(), err)
	}
	if state.producer != "" {
		return state, nil
	}
	return t.insertState(ctx)
}

func (t *tables) insertState(ctx context.Context) (relayState, error) {
	state := relayState{producer: "outbox-" + strings.ToLower(rand.Text()), token: newToken()}
	onConflict := "ON CONFLICT DO NOTHING"
	if t.dialect.IsMySQL() {
		onConflict = "ON DUPLICATE KEY UPDATE id = id"
	}
	// If another relay is first, the token does not match, and the caller's first change fails with errReplaced.
	insert := "INSERT INTO " + t.relayTable() + " (id, producer, owner, token, batches) VALUES (1, ?, 0, ?, '[]') "
	if _, err := t.exec(ctx, insert+onConflict, state.producer, state.token); err != nil {
		return relayState{}, fmt.Errorf("insert into %s: %w", t.relayTable(), err)
	}
	return state, nil
}

// writeState stores a state with a new token, if the row still has the old one.
func (t *tables) writeState(ctx context.Context, state *relayState) error {
	batches, err := json.Marshal(state.batches)
	if err != nil {
		return err
	}
	token := newToken()
	update := "UPDATE " + t.relayTable() + " SET owner = ?, token = ?, batches = ? WHERE id = 1 AND token = ?"
	changed, err := t.exec(ctx, update, state.owner, token, string(batches), state.token)
	if err != nil {
		return fmt.Errorf("update %s: %w", t.relayTable(), err)
	}
	if changed == 0 {
		return errReplaced
	}
	state.token = token
	return nil
}

// resign lets another relay take over at once.
func (t *tables) resign(ctx context.Context, owner int64) error {
	update := "UPDATE " + t.relayTable() + " SET owner = 0, token = ? WHERE id = 1 AND owner = ?"
	_, err := t.exec(ctx, update, newToken(), owner)
	return err
}
