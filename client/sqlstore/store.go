package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tapedeck/tapedeck/client"
	"github.com/tapedeck/tapedeck/internal/clientinfo"
	"github.com/tapedeck/tapedeck/internal/sqldialect"
)

var (
	// ErrFenced: the message was delivered to a member that has lost the partition
	// since. Do not ack it; its new owner has it.
	ErrFenced = errors.New("fenced: a later delivery of the partition has been seen")
	// ErrReplaced: the rows are of an earlier subscription of the same name.
	ErrReplaced = errors.New("the table has rows of a deleted subscription with this name; " +
		"seek the new one to the first messages that the database lacks, or it applies the others again, " +
		"and call Forget")
	// ErrNacked is the error of Apply if the handler has called Nack or Reject. The transaction was rolled back.
	ErrNacked = errors.New("the handler has nacked the message")
)

const (
	defaultMaxBatch    = 500
	defaultIdleTimeout = 30 * time.Second
	// maxIdleTimeout is within the range of every database's setting.
	maxIdleTimeout = 24 * time.Hour
)

// GapError: the message is not the next one. [From, To) was not applied.
type GapError struct {
	Partition uint32
	From, To  uint64
}

// Error implements error.
func (e *GapError) Error() string {
	return fmt.Sprintf("partition %d: offsets %d to %d were not applied and come before %d",
		e.Partition, e.From, e.To-1, e.To)
}

// Config says what a Store keeps and where.
type Config struct {
	Subscription string // topic/name; ordered, or shared with key ordering
	// SubscriptionID is the broker's, from 1; see GetSubscription. Open asks for it.
	SubscriptionID uint64
	Table          string         // tapedeck_cursor
	Tx             *sql.TxOptions // of each transaction
	// Numbered selects the placeholders $1, $2 for a database other than PostgreSQL, MySQL, MariaDB and SQLite.
	// Those four are detected.
	Numbered bool
	// MaxBatch is the largest number of messages that Run applies in one transaction (default 500).
	MaxBatch int
	// IdleTimeout is how long a transaction may wait for its next statement before PostgreSQL, MySQL or MariaDB ends it
	// (default 30 s; rounded up to seconds). It bounds how long a frozen worker holds up its partition.
	// A handler that spends more time outside the database runs a second time, with a longer limit.
	IdleTimeout time.Duration
	// Skipped is told of ranges [from, to) that retention took before they were
	// applied; of one range perhaps again after a crash. It is also told of those that a subscription
	// from the earliest message had passed before Run first used the table, unless Forget was called.
	// The default logs them with log/slog.
	Skipped func(partition uint32, from, to uint64)
	// Blocked is called when the handler fails on a message that the broker has passed and the database lacks.
	// Only that partition waits, and Run tries again every ten seconds. The error wraps the handler's and says
	// how to leave the message out. Calls may be concurrent. The default logs the error with log/slog.
	Blocked func(error)
}

// Handler does in tx what a message asks for. It must not end tx, and must return the errors of its statements.
// If it fails or calls the message's Nack or Reject, none of its changes stay. An Ack takes effect after the commit.
//
// Several messages can share tx. The handler is called again for a message whose transaction was rolled back because
// of a conflict, a lost connection or another message.
type Handler func(ctx context.Context, tx *sql.Tx, m *client.Message) error

// Outcome is what became of a message without an error. It may be acked.
type Outcome uint8

// Outcomes.
const (
	Applied  Outcome = iota + 1 // by this call
	Repeated                    // it had been applied before
)

// Store is a subscription's rows in a database. It is safe for concurrent use.
type Store struct {
	db    *sql.DB
	cfg   Config
	topic string
	// needsStart is set in Run's copy. A missing start marker then means a restore, so no delivery may begin a row.
	needsStart   bool
	isKeyOrdered bool
	sql          *atomic.Pointer[statements] // holds nil before the first use of the database
}

// New makes a Store for one's own loop around Apply. Open does so with what the
// broker knows.
func New(db *sql.DB, cfg Config) (*Store, error) {
	if cfg.Table == "" {
		cfg.Table = "tapedeck_cursor"
	}
	cfg.MaxBatch = cmp.Or(cfg.MaxBatch, defaultMaxBatch)
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, defaultIdleTimeout)
	topic, name, ok := strings.Cut(cfg.Subscription, "/")
	switch {
	case !ok || topic == "" || name == "":
		return nil, fmt.Errorf("subscription %q: must be topic/name", cfg.Subscription)
	case cfg.SubscriptionID == 0 || cfg.SubscriptionID > math.MaxInt64:
		return nil, fmt.Errorf("invalid subscription ID %d: use the ID from GetSubscription", cfg.SubscriptionID)
	case cfg.MaxBatch < 0:
		return nil, fmt.Errorf("invalid MaxBatch %d: use at least 1", cfg.MaxBatch)
	case cfg.IdleTimeout < 0 || cfg.IdleTimeout > maxIdleTimeout:
		return nil, fmt.Errorf("invalid IdleTimeout %v: use 1s to %v", cfg.IdleTimeout, maxIdleTimeout)
	case cfg.Tx != nil && cfg.Tx.Isolation == sql.LevelReadUncommitted:
		return nil, errors.New("the isolation level must be READ COMMITTED or above")
	}
	if err := sqldialect.CheckTableName(cfg.Table); err != nil {
		return nil, err
	}
	return &Store{db: db, cfg: cfg, topic: topic, sql: new(atomic.Pointer[statements])}, nil
}

// Init creates the table if it is not there. Several processes may call it at once.
func (s *Store) Init(ctx context.Context) error {
	var statements *statements
	err := retryRace(ctx, func() (err error) {
		statements, err = s.statements(ctx, s.db)
		return err
	})
	if err != nil {
		return err
	}
	return sqldialect.CreateTable(ctx, s.db, s.cfg.Table, statements.create)
}

// Next is the offset of the next message to apply of a partition; not ok: none
// was applied yet, it begins where the broker says. With key ordering, some later
// messages may be applied too.
func (s *Store) Next(ctx context.Context, partition uint32) (next uint64, ok bool, err error) {
	at, err := s.readRow(ctx, s.db, int64(partition))
	if err != nil || at == nil || at.generation == 0 {
		return 0, false, err
	}
	return uint64(at.next), true, nil
}

// Forget removes the subscription's rows, in a transaction that may take effects
// back, too: the subscription then begins at the broker's cursors. It is meant
// for when no member runs: to replay, stop them, Forget, seek, start them.
func (s *Store) Forget(ctx context.Context, tx *sql.Tx) error {
	statements, err := s.statements(ctx, tx)
	if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, statements.forget, s.cfg.Subscription); err != nil {
		return fmt.Errorf("remove the rows of %s: %w", s.cfg.Subscription, err)
	}
	return s.insertUnused(ctx, tx, partForgotten, 0)
}

// Apply applies a message of an ordered subscription, unless it was applied before; with
// either outcome it may be acked. Errors are ErrFenced, ErrReplaced, ErrNacked, a *GapError,
// the handler's, and the database's. After an error of the commit it is open
// whether the message was applied: when it comes again, the row tells.
func (s *Store) Apply(ctx context.Context, m *client.Message, f Handler) (Outcome, error) {
	if s.isKeyOrdered {
		return 0, fmt.Errorf("subscription %s is key-ordered; use Run instead of Apply", s.cfg.Subscription)
	}
	b := batch{messages: []*client.Message{m}, handler: f, over: m.Offset}
	p, err := s.apply(ctx, b)
	for errors.Is(err, errLocked) && clientinfo.Sleep(ctx, lockedPause) {
		p, err = s.apply(ctx, b)
	}
	if failed, ok := errors.AsType[*messageError](err); ok {
		clientinfo.Settle(m, failed.nack)
		return 0, failed.Unwrap()
	}
	if errors.Is(err, errLocked) {
		return 0, fmt.Errorf("%w: %w", err, ctx.Err())
	}
	if p.isAcked {
		m.Ack()
	}
	return p.outcome, err
}

// claimCursor moves the row past the first message of a batch. It returns the messages that the transaction may apply,
// or those that are repeats.
func (s *Store) claimCursor(ctx context.Context, t *transaction, b *batch) (progress, error) {
	first := b.messages[0]
	p := progress{done: 1, outcome: Applied, next: first.Offset + 1}
	moved, err := s.moveRow(ctx, t, first, int64(first.Offset))
	if err == nil && !moved {
		p.outcome, p.next, err = s.settle(ctx, t, first, b.over)
	}
	if err != nil {
		return progress{}, err
	}
	for ; p.done < len(b.messages); p.done++ {
		previous, m := b.messages[p.done-1], b.messages[p.done]
		belongs := m.Offset == previous.Offset+1 || (b.allowsGaps && m.Offset > previous.Offset)
		if p.outcome == Repeated {
			belongs = m.Offset < p.next
		}
		if !belongs || m.Generation != first.Generation {
			break
		}
	}
	return p, nil
}

// finishCursor moves the row on from the first message to the last one that was handled.
func (s *Store) finishCursor(ctx context.Context, t *transaction, claimed []*client.Message, handled int) error {
	if handled == 1 {
		return nil
	}
	moved, err := s.moveRow(ctx, t, claimed[handled-1], int64(claimed[0].Offset)+1)
	if err == nil && !moved {
		return errAgain
	}
	return err
}

// findRow returns a partition's row, which it adds for a new partition. It is nil before the first Run.
func (s *Store) findRow(ctx context.Context, t *transaction, partition uint32) (*rowState, error) {
	at, err := s.readRow(ctx, t, int64(partition))
	if err == nil && at == nil {
		at, err = s.addLaterPartition(ctx, t, partition)
	}
	if at != nil && at.id != int64(s.cfg.SubscriptionID) {
		return nil, fmt.Errorf("subscription %s: %w", s.cfg.Subscription, ErrReplaced)
	}
	return at, err
}

// settle finds out why the row was not at the message.
func (s *Store) settle(ctx context.Context, tx *transaction, m *client.Message, over uint64) (Outcome, uint64, error) {
	at, err := s.findRow(ctx, tx, m.Partition)
	switch {
	case err != nil:
		return 0, 0, err
	case at == nil && s.needsStart:
		return 0, 0, errNotStarted
	case at == nil:
		if _, err := tx.ExecContext(ctx, tx.sql.insert, s.cfg.Subscription, int64(m.Partition),
			int64(s.cfg.SubscriptionID), int64(m.Offset)+1, int64(m.Generation)); err != nil {
			// Perhaps somebody else's row is there by now.
			return 0, 0, fmt.Errorf("%w: insert the cursor row of partition %d: %w", errAgain, m.Partition, err)
		}
		return Applied, m.Offset + 1, nil
	case at.generation > int64(m.Generation):
		return 0, 0, fmt.Errorf("partition %d, offset %d has generation %d, but the cursor row has %d: %w",
			m.Partition, m.Offset, m.Generation, at.generation, ErrFenced)
	case at.next > int64(m.Offset):
		return Repeated, uint64(at.next), s.claimRow(ctx, tx, m, at)
	case at.next == int64(m.Offset) && at.generation != 0: // addLaterPartition's row has not changed
		return 0, 0, errAgain
	case uint64(at.next) < over:
		return 0, 0, &GapError{m.Partition, uint64(at.next), m.Offset}
	}
	if moved, err := s.moveRow(ctx, tx, m, at.next); err != nil || !moved {
		return 0, 0, errors.Join(err, errAgain)
	}
	return Applied, m.Offset + 1, nil
}

// moveRow moves the row from an offset to behind the message; false: it is not
// there, or the message's generation is over.
func (s *Store) moveRow(ctx context.Context, tx *transaction, m *client.Message, from int64) (bool, error) {
	r, err := tx.ExecContext(ctx, tx.sql.move, int64(m.Offset)+1, int64(m.Generation), s.cfg.Subscription,
		int64(m.Partition), int64(s.cfg.SubscriptionID), from, int64(m.Generation))
	if err != nil {
		return false, fmt.Errorf("update the cursor row of partition %d: %w", m.Partition, err)
	}
	n, err := r.RowsAffected()
	if err != nil {
		return false, fmt.Errorf("update the cursor row of partition %d: %w", m.Partition, err)
	}
	return n == 1, nil
}

// claimRow fences older generations by what came again.
func (s *Store) claimRow(ctx context.Context, tx *transaction, m *client.Message, at *rowState) error {
	if at.generation == int64(m.Generation) {
		return nil
	}
	if _, err := tx.ExecContext(ctx, tx.sql.claim, int64(m.Generation), s.cfg.Subscription, int64(m.Partition),
		int64(m.Generation)); err != nil {
		return fmt.Errorf("claim the row of partition %d: %w", m.Partition, err)
	}
	return nil
}

// rowState is a row's content.
type rowState struct {
	id, next, generation int64
}

// readRow is nil if there is no row.
func (s *Store) readRow(ctx context.Context, q sqldialect.Querier, partition int64) (*rowState, error) {
	statements, err := s.statements(ctx, q)
	if err != nil {
		return nil, err
	}
	var at rowState
	err = q.QueryRowContext(ctx, statements.read, s.cfg.Subscription, partition).
		Scan(&at.id, &at.next, &at.generation)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the row of partition %d: %w", partition, err)
	}
	return &at, nil
}
