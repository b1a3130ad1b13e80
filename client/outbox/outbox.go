package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
)

// Config configures an Outbox. Zero fields take the default.
type Config struct {
	// Table has the messages (default tapedeck_outbox). The relay's state is in a table with the suffix _relay.
	Table string
	// OnError is called with each error after which Relay tries again, such as a *RowError. It must not block.
	// The default logs the error with log/slog.
	OnError func(error)
}

// RowError reports a row that the broker refuses, for example because it exceeds the topic's size limit. Later rows of
// its key wait, or those of its topic if that is the cause. Relay tries it again after ten seconds: change the
// topic, or update or delete the row.
type RowError struct {
	Table string
	ID    int64 // the row's column id
	Topic string
	Err   error // usually a *client.Error
}

// Error implements error.
func (e *RowError) Error() string {
	return fmt.Sprintf("row %d of %s cannot be published to %s: %v; fix the cause, or to drop the message, run: "+
		"DELETE FROM %s WHERE id = %d", e.ID, e.Table, e.Topic, e.Err, e.Table, e.ID)
}

// Unwrap returns the cause.
func (e *RowError) Unwrap() error { return e.Err }

// Outbox is a table of messages that wait to be published. It is safe for concurrent use.
type Outbox struct {
	tables  *tables
	onError func(error)
}

// Open creates the tables if they do not exist. Several processes may call it at once. It needs no broker.
// For a pgx pool, get db from stdlib.OpenDBFromPool.
func Open(ctx context.Context, db *sql.DB, cfg Config) (*Outbox, error) {
	tables, err := openTables(ctx, db, cmp.Or(cfg.Table, "tapedeck_outbox"))
	if err != nil {
		return nil, err
	}
	o := &Outbox{tables: tables, onError: cfg.OnError}
	if o.onError == nil {
		o.onError = func(err error) { slog.Error("outbox: the relay will try again", "error", err) }
	}
	return o, nil
}

// Enqueue adds a message for a topic to a transaction. It needs no broker.
//
// Messages of one key are published in the order of their Enqueue calls. Transactions that overlap have no order,
// so call Enqueue after the statement that locks the key's own row.
//
// Consumers see the message's ID. Each committed row is stored, even if another one has the same ID.
func (o *Outbox) Enqueue(ctx context.Context, tx *sql.Tx, topic string, m *client.Message) error {
	if tx == nil {
		return errNoTransaction
	}
	return o.enqueue(topic, m, func(args []any) error {
		_, err := tx.ExecContext(ctx, o.tables.insert, args...)
		return err
	})
}

// PgxTx is the part of pgx.Tx that EnqueuePgx needs. Commit only tells it from a pool or a connection.
type PgxTx[CommandTag any] interface {
	Exec(ctx context.Context, sql string, args ...any) (CommandTag, error)
	Commit(ctx context.Context) error
}

// EnqueuePgx is Enqueue for a pgx.Tx.
func (o *Outbox) EnqueuePgx[CommandTag any](ctx context.Context, tx PgxTx[CommandTag], topic string, m *client.Message,
) error {
	if tx == nil {
		return errNoTransaction
	}
	return o.enqueue(topic, m, func(args []any) error {
		_, err := tx.Exec(ctx, o.tables.insert, args...)
		return err
	})
}

var errNoTransaction = errors.New("tx is nil; pass the transaction with which the message commits")

func (o *Outbox) enqueue(topic string, m *client.Message, insert func(args []any) error) error {
	if err := model.ValidateTopicName("topic", topic); err != nil {
		return clientinfo.PublicError(err)
	}
	encoded, err := clientinfo.EncodeMessage(m)
	if err != nil {
		return err
	}
	var attributes []byte
	if len(encoded.Attributes) > 0 {
		byName := make(map[string]string, len(encoded.Attributes))
		for _, a := range encoded.Attributes {
			byName[a.Name] = a.Value
		}
		attributes, _ = json.Marshal(byName) // it cannot fail for strings
	}
	args := []any{topic, encoded.Key, encoded.Payload, string(attributes), int64(encoded.EventTime)}
	if err := insert(args); err != nil {
		return fmt.Errorf("insert into %s: %w", o.tables.name, err)
	}
	return nil
}

// OldestAge returns how long ago the oldest waiting message was enqueued, by the database's clock, or 0 if none waits.
// Export it as a metric and alert on it. It reads the table, so it also rises if no relay runs.
func (o *Outbox) OldestAge(ctx context.Context) (time.Duration, error) {
	var millis int64
	err := o.tables.db.QueryRowContext(ctx, o.tables.oldestAge).Scan(&millis)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the oldest row of %s: %w", o.tables.name, err)
	}
	return time.Duration(max(millis, 1)) * time.Millisecond, nil
}
