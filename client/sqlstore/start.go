package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	tapedeckv1 "github.com/tapedeck/tapedeck/api/tapedeck/v1"
)

// A partition without a row begins at the broker's cursor. After a restore that would lose messages, so the first Run
// records all cursors. A row that has applied nothing has generation 0, and so have these two markers.
const (
	// partStarted says that all partitions had rows. One without a row was added later, and begins at offset 0.
	partStarted = -1
	// partForgotten says that the user has chosen to begin at the broker's cursors.
	partForgotten = -2
)

// racePause is the first pause after a statement that may have lost to another process. It doubles.
const racePause = 20 * time.Millisecond

// retryRace repeats a step that processes take together when they start. Drivers have no common error for a conflict.
func retryRace(ctx context.Context, step func() error) error {
	for try := 1; ; try++ {
		err := step()
		if err == nil || try == tries || errors.Is(err, ErrReplaced) {
			return err
		}
		select {
		case <-time.After(racePause << (try - 1)):
		case <-ctx.Done():
			return err
		}
	}
}

// start records the cursors of the partitions without a row, unless an earlier Run has.
func (s *Store) start(ctx context.Context, sub *tapedeckv1.GetSubscriptionResponse) error {
	rows, err := s.readRows(ctx)
	if err != nil {
		return err
	}
	_, wasForgotten := rows[partForgotten]
	for part, row := range rows {
		if row.id == int64(s.cfg.SubscriptionID) {
			continue
		}
		if row.generation != 0 {
			return fmt.Errorf("subscription %s: %w", s.cfg.Subscription, ErrReplaced)
		}
		delete(rows, part) // of a deleted subscription, which has applied nothing there
	}
	if _, hasStarted := rows[partStarted]; hasStarted {
		return nil
	}
	var added []*tapedeckv1.SubscriptionPartition
	for _, p := range sub.GetPartitions() {
		if _, exists := rows[int64(p.GetPartition())]; !exists {
			added = append(added, p)
		}
	}
	if err := s.insertCursors(ctx, added); err != nil {
		return err
	}
	if s.cfg.Skipped == nil || wasForgotten || sub.GetEarliest() == nil {
		return nil
	}
	// These were either meant to be left out, or the database is from a backup without the rows.
	for _, p := range added {
		if p.GetCursor() > p.GetLogStart() {
			s.cfg.Skipped(p.GetPartition(), p.GetLogStart(), p.GetCursor())
		}
	}
	return nil
}

func (s *Store) insertCursors(ctx context.Context, partitions []*tapedeckv1.SubscriptionPartition) error {
	tx, err := s.db.BeginTx(ctx, s.cfg.Tx)
	if err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // after a commit it does nothing
	_, err = tx.ExecContext(ctx, s.removeUnused, s.cfg.Subscription, int64(s.cfg.SubscriptionID), int64(partForgotten))
	if err != nil {
		return fmt.Errorf("remove the unused rows of %s: %w", s.cfg.Subscription, err)
	}
	if err := s.insertUnused(ctx, tx, partStarted, 0); err != nil {
		return err
	}
	for _, p := range partitions {
		if err := s.insertUnused(ctx, tx, int64(p.GetPartition()), max(p.GetCursor(), p.GetLogStart())); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit the first rows of %s: %w", s.cfg.Subscription, err)
	}
	return nil
}

func (s *Store) insertUnused(ctx context.Context, tx *sql.Tx, part int64, next uint64) error {
	_, err := tx.ExecContext(ctx, s.insert, s.cfg.Subscription, part, int64(s.cfg.SubscriptionID), int64(next), int64(0))
	if err != nil {
		return fmt.Errorf("insert the cursor row of partition %d: %w", part, err)
	}
	return nil
}

// addLaterPartition inserts the row of a partition that was added after the first Run. It returns nil before that Run.
func (s *Store) addLaterPartition(ctx context.Context, tx *sql.Tx, partition uint32) (*rowState, error) {
	started, err := s.readRow(ctx, tx, partStarted)
	if err != nil || started == nil || started.id != int64(s.cfg.SubscriptionID) {
		return nil, err
	}
	if err := s.insertUnused(ctx, tx, int64(partition), 0); err != nil {
		return nil, fmt.Errorf("%w: %w", errAgain, err) // another member may have inserted it
	}
	return &rowState{id: started.id}, nil
}

// readRows returns the subscription's rows by partition, with the markers.
func (s *Store) readRows(ctx context.Context) (map[int64]rowState, error) {
	result, err := s.db.QueryContext(ctx, s.readAll, s.cfg.Subscription)
	if err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w", s.cfg.Subscription, err)
	}
	defer func() { _ = result.Close() }()
	rows := map[int64]rowState{}
	for err == nil && result.Next() {
		var part int64
		var row rowState
		err = result.Scan(&part, &row.id, &row.next, &row.generation)
		rows[part] = row
	}
	if err := errors.Join(err, result.Err()); err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w", s.cfg.Subscription, err)
	}
	return rows, nil
}
